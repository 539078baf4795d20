# helm: kafka --namespace kafka --set config.num.partitions=3
# --set splits a key at unescaped dots.
{}
