# helm: kafka --namespace kafka
# Mirrors without provisioned topics, on separate controllers and brokers with restricted egress.
controller: { controllerOnly: true }
broker: { replicaCount: 1 }
networkPolicy: { allowExternalEgress: false }
mirrors:
  - name: old
    from: a.example.org:9093, SASL_SSL://b.example.org:9094
    topics: orders|pay.*
    exclude: .*\.tmp
    groups: billing
    existingSecret: sources
  - { name: cloud, from: "[2001:db8::1]:9093", existingSecret: sources }
