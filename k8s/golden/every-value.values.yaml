# helm: kafka --namespace kafka
# The values that the other files omit, so that every template line is rendered at least once.
nameOverride: events
fullnameOverride: events-kafka
namespaceOverride: events
clusterDomain: cluster.test
commonLabels: { team: data }
commonAnnotations: { example.org/owner: data }
extraDeploy:
  - apiVersion: v1
    kind: ConfigMap
    metadata: { name: "{{ .Release.Name }}-extra" }
    data: { a: b }
  - |
    apiVersion: v1
    kind: Secret
    metadata:
      name: {{ .Release.Name }}-secret
    stringData: { a: b }
clusterId: 5L6g3nShT-eMCtK--X86sw
config: { num.partitions: 3, log.flush.interval.messages: 9223372036854775807, log.retention.bytes: 107374182400, ottla.log.level: debug }
overrideConfiguration: { log.cleaner.min.cleanable.ratio: 0.25 }
extraConfigYaml: { auto.create.topics.enable: false }
extraConfig: |
  broker.rack=rack-1
extraEnvVars: [{ name: KAFKA_LOG_RETENTION_HOURS, value: "24" }]
extraEnvVarsCM: more
extraEnvVarsSecret: secret
command: [ottla, broker]
args: [--config, /etc/ottla/server.properties]
listeners:
  client: { containerPort: 19292 }
  local: { enabled: false }
http: { containerPort: 18080 }
registry: { containerPort: 18081 }
service:
  ports: { client: 9092 }
  annotations: { a: b }
  headless: { annotations: { c: d } }
persistence:
  accessModes: [ReadWriteOncePod]
  storageClass: "-"
  annotations: { a: b }
  labels: { backup: "yes" }
  selector: { matchLabels: { disk: fast } }
persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete, whenScaled: Delete }
podLabels: { sidecar.istio.io/inject: "true" }
podAnnotations: { prometheus.io/scrape: "true" }
nodeSelector: { kubernetes.io/arch: amd64 }
tolerations: [{ key: dedicated, operator: Equal, value: kafka, effect: NoSchedule }]
podAntiAffinityPreset: hard
topologySpreadConstraints:
  - { maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { team: data } } }
priorityClassName: high
schedulerName: other
runtimeClassName: gvisor
hostAliases: [{ ip: 192.0.2.1, hostnames: [a.example.org] }]
dnsPolicy: None
dnsConfig: { nameservers: [192.0.2.53] }
terminationGracePeriodSeconds: 60
updateStrategy: { type: OnDelete }
podManagementPolicy: OrderedReady
extraVolumes: [{ name: more, emptyDir: {} }]
extraVolumeMounts: [{ name: more, mountPath: /more }]
lifecycleHooks: { preStop: { exec: { command: [sleep, "1"] } } }
serviceAccount: { name: events, annotations: { a: b } }
startupProbe: { enabled: true }
customReadinessProbe: { tcpSocket: { port: tcp-client } }
pdb: { minAvailable: 0 }
metrics:
  serviceMonitor:
    enabled: true
    interval: 15s
    scrapeTimeout: 10s
    labels: { release: prometheus }
    relabelings: [{ action: labelmap, regex: __meta_kubernetes_pod_label_(.+) }]
    metricRelabelings: [{ action: drop, sourceLabels: [__name__], regex: go_.* }]
    honorLabels: true
    jobLabel: app.kubernetes.io/instance
  prometheusRule:
    enabled: true
    namespace: monitoring
    labels: { release: prometheus }
    groups: [{ name: own, rules: [{ alert: Own, expr: vector(1) }] }]
  dashboard: { enabled: true, namespace: monitoring, annotations: { grafana_folder: Kafka } }
provisioning:
  enabled: true
  numPartitions: 2
  topics:
    - name: student-events
      partitions: 3
      replicationFactor: 1
      config: { retention.ms: 604800000, cleanup.policy: "compact,delete", min.cleanable.dirty.ratio: 0.25 }
    - name: todo.tasks.created
  useHelmHooks: false
  podLabels: { team: data }
  podAnnotations: { a: b }
  nodeSelector: { kubernetes.io/arch: amd64 }
  tolerations: [{ key: dedicated, operator: Equal, value: kafka, effect: NoSchedule }]
  resources: { requests: { cpu: 10m }, limits: { memory: 48Mi } }
mirrors: [{ name: old, from: "kafka.old:9092" }]
