# helm: kafka --namespace kafka
# Bitnami's values for dedicated controllers and a broker pool, with external access.
controller:
  replicaCount: 3
  controllerOnly: true
  persistence: { size: 1Gi }
  nodeSelector: { role: controller }
broker:
  replicaCount: 4
  persistence: { size: 100Gi }
  resources: { limits: { memory: 1Gi } }
  tolerations: [{ key: dedicated, operator: Exists }]
  config: { num.partitions: 6 }
podAntiAffinityPreset: hard
externalAccess: { enabled: true, service: { nodePorts: [30092, 30093, 30094, 30095, 30096] } }
metrics: { serviceMonitor: { enabled: true } }
