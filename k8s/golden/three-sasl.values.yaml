# helm: kafka --namespace kafka
# Three brokers with SASL and ACLs for clients only, which therefore get a cluster secret.
replicaCount: 3
listeners:
  client: { protocol: SASL_PLAINTEXT }
sasl:
  client: { users: [admin], passwords: admin-password }
  interbroker: { password: broker-password }
  controller: { password: controller-password }
authorizerClassName: org.apache.kafka.metadata.authorizer.StandardAuthorizer
superUsers: User:admin;User:inter_broker_user
