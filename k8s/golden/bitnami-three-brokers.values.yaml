# helm: kafka --namespace kafka
# The unmodified install options of an older Bitnami chart: a cluster of three brokers.
replicaCount: 3
resources:
  requests: { memory: 4Gi, cpu: 2 }
persistence:
  size: 100Gi
