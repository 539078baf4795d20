# helm: kafka --namespace kafka
# Values that are invalid for a broker pool or for Kafka Connect.
broker: { replicaCount: 2, minId: 10, config: { process.roles: broker }, pdb: { create: true } }
listeners: { client: { protocol: SSL } }
clusterSecret: { enabled: false }
persistence: { existingClaim: mine }
externalAccess: { enabled: true, service: { nodePorts: [30092], domain: kafka.example.org } }
kafkaConnect: { enabled: true, user: nobody, config: { ssl.key.password: secret } }
