# helm: kafka --namespace kafka
# An existing PVC, service account and complete server.properties.
existingConfigmap: kafka-config
extraEnvVars: [{ name: KAFKA_NUM_PARTITIONS, value: "3" }]
persistence: { existingClaim: data-kafka-0 }
serviceAccount: { create: false }
pdb: { create: false }
networkPolicy: { enabled: false }
