# helm: kafka --namespace kafka
# One broker with cert-manager certificates. Internal clients use passwords; external clients use certificates.
listeners:
  client: { protocol: SASL_SSL }
  external: { protocol: SSL }
sasl:
  enabledMechanisms: scram-sha-512,plain
  client: { users: [app, admin], passwords: "app-password,admin-password" }
tls: { existingSecret: kafka-tls, keyPassword: key-password }
authorizerClassName: org.apache.kafka.metadata.authorizer.StandardAuthorizer
superUsers: User:admin
externalAccess:
  enabled: true
  service: { type: LoadBalancer, domain: kafka.example.org }
provisioning: { enabled: true, topics: [{ name: orders }] }
