# helm: kafka --namespace kafka
# Kafka Connect workers for a secured cluster in which both pools have brokers.
broker: { replicaCount: 2 }
listeners: { client: { protocol: SASL_SSL } }
sasl:
  client: { users: [admin, connect], passwords: "admin-password,connect-password" }
  interbroker: { password: broker-password }
  controller: { password: controller-password }
externalAccess:
  enabled: true
  service: { type: LoadBalancer, loadBalancerNames: [a.example.org] }
  broker: { service: { loadBalancerNames: [b.example.org, c.example.org] } }
networkPolicy: { allowExternalEgress: false }
kafkaConnect:
  enabled: true
  image: example.org/connect:1
  user: connect
  config: { plugin.path: /opt/plugins }
