# The defaults of the values that older charts lack, for helm upgrade --reuse-values. They must equal those in values.yaml.
controller: { controllerOnly: false }
broker: { replicaCount: 0 }
scaleDown: { enabled: true, lowerReplicationFactor: false, podLabels: {}, podAnnotations: {} }
clusterSecret: { enabled: true, existingSecret: "" }
restartGuard: { enabled: true, maxWaitSeconds: 600 }
bucket: { url: "", existingSecret: "", encryptionSecret: "" }
backup: { intervalSeconds: 60, retentionDays: 7 }
restore: { from: "", bucketUrl: "", generation: "", skipDamaged: false }
externalAccess:
  broker:
    service: { nodePorts: [], loadBalancerNames: [], loadBalancerIPs: [] }
kafkaConnect:
  enabled: false
  replicaCount: 1
  config: {}
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: { cpu: 250m, memory: 1Gi }
    limits: { memory: 1Gi }
rack: { enabled: false, topologyKey: topology.kubernetes.io/zone, createRole: true }
test: { podLabels: {}, podAnnotations: {} }
mirrors: []
reconciler:
  enabled: false
  cluster: ""
  watchedNamespace: ""
  deleteTopics: false
  installCrds: true
  allowedSuperUsers: []
  intervalSeconds: 120
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  resources:
    requests: { cpu: 10m, memory: 16Mi }
    limits: { memory: 32Mi }
