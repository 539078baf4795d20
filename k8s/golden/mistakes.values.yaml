# helm: kafka --namespace kafka --set config.num.partitions=3
# Common mistakes: a misspelled name, wrong nesting, wrong types and conflicting values.
persistance: { size: 10Gi }
persistence: { sise: 10Gi }
image: { tag: 1.10, pullPolicy: [Always] }
listeners: { local: { enabled: "false" } }
nodeSelector: amd64
service: ClusterIP
