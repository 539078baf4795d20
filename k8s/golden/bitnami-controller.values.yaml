# helm: kafka --namespace kafka
# The newer Bitnami chart nests the pod settings under controller, and secures its listeners by default.
listeners:
  client: { protocol: PLAINTEXT }
  controller: { protocol: PLAINTEXT }
  interbroker: { protocol: PLAINTEXT }
controller:
  replicaCount: 1
  persistence: { size: 10Gi, storageClass: standard }
  resources:
    requests: { memory: 256Mi, cpu: 100m }
    limits: { memory: 512Mi, cpu: 250m }
broker:
  replicaCount: 0
