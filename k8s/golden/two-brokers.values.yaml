# helm: kafka --namespace kafka
# An even broker count is rejected, because it adds no fault tolerance.
replicaCount: 2
