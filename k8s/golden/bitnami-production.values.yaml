# helm: kafka --namespace kafka --set resources.requests.cpu=1 --set persistence.size=100Gi
# Bitnami's production values, with one broker. The ZooKeeper and KRaft values have no effect.
replicaCount: 1
kraft:
  enabled: true
auth:
  enabled: false
  clientProtocol: plaintext
  interBrokerProtocol: plaintext
zookeeper:
  enabled: true
  replicaCount: 3
  persistence: { size: 5Gi }
heapOpts: -Xmx2g -Xms2g
deleteTopicEnable: true
autoCreateTopicsEnable: false
numPartitions: 3
logRetentionHours: 168
logRetentionBytes: _1073741824
logSegmentBytes: 1073741824
defaultReplicationFactor: 1
offsetsTopicReplicationFactor: 1
persistence:
  enabled: true
  size: 10Gi
resources:
  requests: { memory: 2Gi, cpu: 500m }
  limits: { memory: 4Gi, cpu: 1 }
metrics:
  kafka: { enabled: true }
  jmx: { enabled: true }
  serviceMonitor: { enabled: true, labels: { release: prometheus } }
  prometheusRule: { enabled: true }
provisioning:
  enabled: true
  waitForKafka: true
  numPartitions: 3
  topics:
    - { name: student-events, config: { retention.ms: "604800000" } }
    - { name: agent-responses, partitions: 6 }
