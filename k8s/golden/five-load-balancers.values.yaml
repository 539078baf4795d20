# helm: kafka --namespace kafka
# Five brokers, each with its own external address.
replicaCount: 5
externalAccess:
  enabled: true
  service:
    type: LoadBalancer
    loadBalancerNames: [a.example.org, b.example.org, c.example.org, d.example.org, e.example.org]
