# helm: kafka --namespace kafka
# A point-in-time restore from an S3-compatible store, onto separate controllers and brokers with restricted egress.
controller: { controllerOnly: true, replicaCount: 3 }
broker: { replicaCount: 3 }
bucket:
  url: s3://backups/kafka?endpoint=http://store.storage:8333
  existingSecret: bucket-keys
backup: { retentionDays: 30 }
restore:
  from: 2026-01-31T12:00:00Z
networkPolicy: { allowExternalEgress: false }
