# helm: kafka --namespace kafka
# Three brokers that require SASL from clients and from each other, with generated certificates.
replicaCount: 3
listeners:
  client: { protocol: SASL_SSL }
  interbroker: { protocol: SASL_SSL }
  controller: { protocol: SASL_SSL }
sasl:
  client: { users: [user1], passwords: user-password }
  interbroker: { password: broker-password }
  controller: { password: controller-password }
