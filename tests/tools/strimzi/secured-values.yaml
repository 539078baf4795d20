# Values for Ottla's Helm chart, from the Strimzi cluster events.
# Not carried over, or changed:
# - SECURITY: Kafka/events spec.kafka.authorization.type: ACLs are not part of the values, so only super users have access until you run `ottla user apply -f` with the KafkaUser resources
# - SECURITY: Kafka/events spec.kafka.config.create.topic.policy.class.name: it is not supported: Java plug-ins cannot be loaded; remove it
# - SECURITY: Kafka/events spec.kafka.config.super.users: Strimzi ignores this setting
# - SECURITY: Kafka/events spec.kafka.listeners[1].authentication: users are not part of the values; create them as ottla-admin with `ottla user apply -f`, from the KafkaUser resources and their Secrets
# - SECURITY: Kafka/events spec.kafka.listeners[1].tls: the chart generates a new CA, which clients must trust; or set tls.existingSecret to one Secret with tls.crt, tls.key and ca.crt for all listeners
# - SECURITY: Kafka/events spec.kafka.listeners[2].authentication: the chart does not know Strimzi's clients CA, so existing client certificates are rejected; add that CA to ca.crt in the Secret of tls.existingSecret
# - SECURITY: Kafka/events spec.kafka.listeners[2].tls: the chart generates a new CA, which clients must trust; or set tls.existingSecret to one Secret with tls.crt, tls.key and ca.crt for all listeners
# - Kafka/events spec.entityOperator: there are no operators; run `ottla topic apply` and `ottla user apply` on the same resources
# - Kafka/events spec.kafka.config.num.network.threads: it has no effect: thread pools are sized from the available CPUs
# - Kafka/events spec.kafka.listeners[0]: the chart has one listener inside Kubernetes, and the most secure one is kept; move the clients of port 9092 to it
# - Kafka/events spec.kafka.metricsConfig: every broker serves /metrics, including consumer lag, without rules or filters; the values enable a ServiceMonitor for it, which requires the Prometheus operator
# - Kafka/events spec.kafka.rack: the chart cannot set broker.rack from a node label, so replicas are placed without regard to racks; only the pods are spread over them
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
config:
  min.insync.replicas: "2"
  log.retention.bytes: "9007199254740993"
  auto.create.topics.enable: "false"
commonLabels:
  team: payments
metrics:
  serviceMonitor:
    enabled: true
