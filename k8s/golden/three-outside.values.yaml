# helm: kafka --namespace kafka
# Three brokers with external clients, restricted in-cluster access, provisioned topics and a custom command.
controller: { replicaCount: 3 }
listeners: { controller: { containerPort: 9193 } }
externalAccess:
  enabled: true
  service: { nodePorts: [30092, 30093, 30094] }
networkPolicy: { allowExternal: false, allowExternalEgress: false }
extraEnvVarsSecret: kafka-cluster
command: [ottla, broker]
args: [--config, /etc/ottla/server.properties]
provisioning:
  enabled: true
  topics: [{ name: orders, partitions: 6 }, { name: scratch, replicationFactor: 1 }]
