apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: events
  namespace: streaming
  labels: { team: payments }
spec:
  kafka:
    version: 4.1.0
    listeners:
      - { name: legacy, port: 9092, type: internal, tls: false }
      - name: apps
        port: 9093
        type: internal
        tls: true
        authentication: { type: scram-sha-512 }
        networkPolicyPeers:
          - namespaceSelector:
              matchLabels: { kafka-access: "true" }
      - name: partners
        port: 9094
        type: nodeport
        tls: true
        authentication: { type: tls }
        configuration:
          brokers:
            - { broker: 4, nodePort: 31004, advertisedHost: events.example.org }
            - { broker: 3, nodePort: 31003, advertisedHost: events.example.org }
    authorization:
      type: simple
      superUsers: [CN=operator, audit]
    config:
      min.insync.replicas: 2
      log.retention.bytes: 9007199254740993
      auto.create.topics.enable: false
      num.network.threads: 8
      create.topic.policy.class.name: org.example.NamingPolicy
      super.users: User:ignored
    rack: { topologyKey: topology.kubernetes.io/zone }
    metricsConfig: { type: strimziMetricsReporter }
    template:
      pod:
        priorityClassName: critical
  entityOperator:
    userOperator: {}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: quorum
  labels: { strimzi.io/cluster: events }
spec:
  replicas: 3
  roles: [controller]
  storage: { type: persistent-claim, size: 5Gi, deleteClaim: true }
  resources:
    limits: { memory: 256Mi }
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: data
  labels: { strimzi.io/cluster: events }
spec:
  replicas: 2
  roles: [broker]
  storage:
    type: jbod
    volumes:
      - { id: 0, type: persistent-claim, size: 100Gi, class: fast }
      - { id: 1, type: persistent-claim, size: 1Ti, class: fast }
  resources:
    requests: { cpu: 2, memory: 4Gi }
  jvmOptions: { -Xmx: 2g }
  template:
    pod:
      tolerations:
        - { key: dedicated, operator: Equal, value: "true", tolerationSeconds: 60 }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { strimzi.io/pool-name: data }
