# helm: kafka --namespace kafka
# Three brokers with an existing server.properties that does not list the voters.
replicaCount: 3
existingConfigmap: mine
listeners: { local: { enabled: false } }
