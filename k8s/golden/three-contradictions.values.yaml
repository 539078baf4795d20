# helm: kafka --namespace kafka
# Values that are valid for one broker but not for three.
replicaCount: 3
listeners: { controller: { protocol: SASL_PLAINTEXT }, interbroker: { protocol: PLAINTEXT } }
config: { node.id: 7 }
persistence: { existingClaim: mine }
podManagementPolicy: OrderedReady
externalAccess: { enabled: true, service: { type: LoadBalancer, domain: kafka.example.org } }
provisioning: { enabled: true, topics: [{ name: orders, replicationFactor: 5 }] }
