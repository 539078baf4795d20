# helm: kafka --namespace kafka
# Listeners that conflict, and a rack and a reconciler that could not work.
listeners:
  client: { protocol: SASL_SSL }
  extraListeners:
    - { name: tls, containerPort: 9093, protocol: SSL }
    - { name: client, containerPort: 9100 }
    - { name: plain, containerPort: 9101, protocol: PLAIN }
    - { name: other, port: 9102 }
    - { name: second, containerPort: 9103, servicePort: 9092 }
authorizerClassName: org.apache.kafka.metadata.authorizer.StandardAuthorizer
config: { broker.rack: east }
rack: { enabled: true }
networkPolicy: { allowExternalEgress: false }
reconciler: { enabled: true, cluster: My_Cluster }
