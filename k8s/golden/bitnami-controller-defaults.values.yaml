# helm: kafka --namespace kafka
# The defaults of the newer Bitnami chart: three controllers and SASL.
listeners:
  client: { protocol: SASL_PLAINTEXT }
sasl:
  enabledMechanisms: PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
  client: { users: [user1], passwords: "" }
controller:
  replicaCount: 3
  minId: 0
externalAccess:
  enabled: true
  autoDiscovery: { enabled: true }
provisioning:
  enabled: true
  waitForKafka: true
  topics: [{ name: student-events, partitions: 3, replicationFactor: 3 }, { name: chat-messages, replicas: 1 }]
