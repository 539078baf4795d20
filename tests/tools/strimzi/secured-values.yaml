# Values for Ottla's Helm chart, from the Strimzi cluster events.
# DROPPED broker settings: num.network.threads, create.topic.policy.class.name
# Not carried over, or changed:
# - SECURITY: Kafka/events spec.kafka.authorization.type: ACLs are not part of the values, so only super users have access until the KafkaUser resources are applied
# - SECURITY: Kafka/events spec.kafka.config.create.topic.policy.class.name: it is not supported: Java plug-ins cannot be loaded; remove it
# - SECURITY: Kafka/events spec.kafka.config.super.users: Strimzi ignores this setting
# - SECURITY: Kafka/events spec.kafka.listeners[1].authentication: users are not part of the values; give the KafkaUser resources and their Secrets to the reconciler, or to `ottla user apply -f` as ottla-admin
# - SECURITY: Kafka/events spec.kafka.listeners[1].tls: the chart generates a new CA, which clients must trust; or set tls.existingSecret to one Secret with tls.crt, tls.key and ca.crt for all listeners
# - SECURITY: Kafka/events spec.kafka.listeners[2].authentication: existing client certificates are rejected unless the new cluster has Strimzi's clients CA; copy its two Secrets for the reconciler, or add it to ca.crt in the Secret of tls.existingSecret
# - SECURITY: Kafka/events spec.kafka.listeners[2].tls: the chart generates a new CA, which clients must trust; or set tls.existingSecret to one Secret with tls.crt, tls.key and ca.crt for all listeners
# - Kafka/events spec.entityOperator: the reconciler also applies KafkaTopic resources
# - Kafka/events spec.kafka.config.num.network.threads: it has no effect: thread pools are sized from the available CPUs
# - Kafka/events spec.kafka.metricsConfig: every broker serves /metrics, including consumer lag, without rules or filters; the values enable a ServiceMonitor for it, which requires the Prometheus operator
# - Kafka/events spec.kafka.version: the chart's image decides the version
# - KafkaNodePool/data spec.jvmOptions: the broker does not run on a JVM
# - KafkaNodePool/data spec.resources.requests.memory: it becomes the limit too, because the broker sizes its buffers from the limit
# - KafkaNodePool/data spec.storage.volumes: the chart gives each pod one volume, so these become one of 1124Gi
controller:
  replicaCount: 3
  controllerOnly: true
  resources:
    requests:
      memory: 256Mi
    limits:
      memory: 256Mi
  persistence:
    size: "5Gi"
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Delete
  priorityClassName: critical
  podLabels:
    ottla/cluster: events
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          ottla/cluster: events
broker:
  replicaCount: 2
  resources:
    requests:
      cpu: 2
      memory: 4Gi
    limits:
      memory: 4Gi
  persistence:
    size: "1124Gi"
    storageClass: fast
  tolerations:
    - key: dedicated
      operator: Equal
      value: "true"
      tolerationSeconds: 60
  podLabels:
    ottla/pool-name: data
    ottla/cluster: events
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              ottla/pool-name: data
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          ottla/cluster: events
listeners:
  client:
    containerPort: 9093
    protocol: SASL_SSL
  extraListeners:
    - name: port9092
      containerPort: 9092
      protocol: PLAINTEXT
  external:
    protocol: SSL
    sslClientAuth: required
    containerPort: 9094
  controller:
    containerPort: 9090
    protocol: SASL_SSL
service:
  ports:
    client: 9093
networkPolicy:
  allowExternal: false
  extraIngress:
    - ports:
        - port: 9093
      from:
        - namespaceSelector:
            matchLabels:
              kafka-access: "true"
    - ports:
        - port: 9092
externalAccess:
  enabled: true
  service:
    ports:
      external: 9094
    type: NodePort
    nodePorts:
      - 31003
      - 31004
    domain: events.example.org
sasl:
  enabledMechanisms: SCRAM-SHA-512
  interBrokerMechanism: SCRAM-SHA-512
  controllerMechanism: SCRAM-SHA-512
  client:
    users:
      - ottla-admin
authorizerClassName: org.apache.kafka.metadata.authorizer.StandardAuthorizer
superUsers: "User:CN=operator;User:audit;User:inter_broker_user;User:ottla-admin"
reconciler:
  enabled: true
  cluster: events
  allowedSuperUsers:
    - "CN=operator"
    - audit
config:
  min.insync.replicas: "2"
  log.retention.bytes: "9007199254740993"
  auto.create.topics.enable: "false"
commonLabels:
  team: payments
rack:
  enabled: true
  topologyKey: topology.kubernetes.io/zone
metrics:
  serviceMonitor:
    enabled: true
