# Value names follow Bitnami's Kafka chart. An unsupported value fails the installation with an error that says what to
# set instead. A value that has no effect is listed in the installation notes.

# -- Names and labels -------------------------------------------------------------------------------------------------
# The app.kubernetes.io/name label of all resources.
nameOverride: kafka
# Name of the StatefulSet and the Services. Defaults to the release name, so release "kafka" has the pod "kafka-0".
fullnameOverride: ""
namespaceOverride: ""
clusterDomain: cluster.local
commonLabels: {}
commonAnnotations: {}
# Additional objects to deploy, as YAML or as template strings.
extraDeploy: []

global:
  imageRegistry: ""
  imagePullSecrets: []
  storageClass: ""

image:
  registry: ""
  repository: ottla
  # Defaults to the chart's appVersion.
  tag: ""
  # Overrides the tag. Format: sha256:...
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# -- Broker ------------------------------------------------------------------------------------------------------------
# Number of brokers; must be odd. Three tolerate the loss of one: topics get three replicas, and acks=all waits for two.
# An upgrade can change this value in both directions.
replicaCount: 1
# A 22-character ID from `kafka-storage.sh random-uuid`. If empty, the broker generates one and stores it with the data.
clusterId: ""
# Broker settings under Kafka's names: {num.partitions: 3, log.retention.hours: 168}. See docs/configuration.md.
config: {}
# Aliases of config, for values written for other charts.
overrideConfiguration: {}
extraConfigYaml: {}
# Lines to append to server.properties.
extraConfig: ""
# A ConfigMap with a complete configuration under the key server.properties. It replaces the settings above, and must
# use the ports set under listeners and http.
existingConfigmap: ""
extraEnvVars: []
extraEnvVarsCM: ""
extraEnvVarsSecret: ""
command: []
args: []

# The broker sizes its buffers from the memory limit. There is no CPU limit, because throttling only adds latency; the
# CPU request already decides the broker's share under contention. A larger memory request also raises the default limit.
resources:
  requests: { cpu: 100m, memory: 64Mi }
  limits: { memory: 64Mi }

# -- Pools -------------------------------------------------------------------------------------------------------------
# Top-level values apply to both pools. These can also be set for one pool, under controller or broker:
#   resources, persistence, persistentVolumeClaimRetentionPolicy, config, overrideConfiguration, extraConfigYaml, extraConfig,
#   existingConfigmap, extraEnvVars, extraEnvVarsCM, extraEnvVarsSecret, command, args, and the values in the section "Pod"
#   except restartGuard and serviceAccount.
# The pods <name>-0, <name>-1 and so on, with node IDs from 1. controller.replicaCount overrides replicaCount.
controller:
  # If true, these pods hold only metadata, and the broker pool serves the clients. An upgrade cannot change this value.
  controllerOnly: false
  # replicaCount: 3
  # persistence: { size: 1Gi }
# The pods <name>-broker-0, <name>-broker-1 and so on, with node IDs from 100. They are brokers that never vote.
broker:
  replicaCount: 0
  # resources: { limits: { memory: 1Gi } }
  # persistence: { size: 100Gi }
  # nodeSelector: { disk: fast }
# A hook Job that moves all data off the pods that an upgrade or a rollback would delete. If it fails, nothing is deleted.
scaleDown:
  # If false, run `ottla cluster remove` yourself before you lower a replica count.
  enabled: true
  # Lower the replication factor of topics that have more replicas than brokers remain. Implied if one broker remains.
  lowerReplicationFactor: false
  podLabels: {}
  podAnnotations: {}
# The pod of helm test. Like the chart's Jobs, it opts out of Istio's and Linkerd's sidecars unless these say otherwise.
test:
  podLabels: {}
  podAnnotations: {}
# Sets each broker's broker.rack from a label of its node, so that a partition's replicas are in different zones.
rack:
  enabled: false
  topologyKey: topology.kubernetes.io/zone
  # Create the ClusterRole that lets the service account get nodes.
  createRole: true

# -- Listeners ---------------------------------------------------------------------------------------------------------
listeners:
  client:
    containerPort: 9092
  external:
    containerPort: 9094
  # Controller traffic between brokers. The NetworkPolicy admits only the release's brokers.
  controller:
    containerPort: 9093
  # A listener on the pod's loopback interface, for kubectl port-forward. Run `kubectl port-forward pod/kafka-0 19092` and
  # connect to localhost:19092. With several brokers, also forward 19093:19092 for kafka-1, and so on.
  local:
    enabled: true
    containerPort: 19092
  # client, external and controller each take a protocol: PLAINTEXT (default), SSL, SASL_PLAINTEXT or SASL_SSL. external
  # defaults to the protocol of client.
  #   client: { protocol: SASL_SSL }
  #   controller: { protocol: SASL_SSL }
  # More listeners inside Kubernetes. servicePort is the port of the bootstrap Services, and defaults to containerPort.
  #   [{ name: tls, containerPort: 9095, servicePort: 9093, protocol: SSL, sslClientAuth: none }]
  extraListeners: []
# Health checks, metrics and the console. Run `kubectl port-forward pod/<name>-0 8080` and open http://localhost:8080.
http:
  containerPort: 8080
# The Schema Registry, at <name>-schema-registry:8081. It requires authentication if the broker does, and then HTTPS if a
# listener has TLS.
registry:
  containerPort: 8081

# -- Authentication and TLS --------------------------------------------------------------------------------------------
# Applies to SASL_PLAINTEXT and SASL_SSL listeners.
sasl:
  enabledMechanisms: PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
  interBrokerMechanism: PLAIN
  controllerMechanism: PLAIN
  client:
    users: [user1]
    # Comma-separated, in the order of users. If empty, passwords are generated and stored in the Secret <name>-user-passwords.
    passwords: ""
  # Credentials that brokers use to authenticate to each other.
  interbroker:
    user: inter_broker_user
    password: ""
  controller:
    user: controller_user
    password: ""
  # A Secret with the key client-passwords and, for more than one pod, inter-broker-password and controller-password.
  existingSecret: ""
# The secret that brokers use to authenticate each other. The chart generates it if SASL, TLS or ACLs are enabled and
# listeners.controller is PLAINTEXT, unless extraEnvVars, extraEnvVarsSecret, extraEnvVarsCM or the configuration may set one.
clusterSecret:
  enabled: true
  # A Secret with the key cluster-secret, to use instead of a generated one.
  existingSecret: ""
# Applies to SSL and SASL_SSL listeners.
tls:
  # A Secret with tls.crt, tls.key and ca.crt (cert-manager's format), or with kafka.keystore.jks and
  # kafka.truststore.jks. The broker reloads the files when they change.
  existingSecret: ""
  # Without existingSecret, generate certificates for the Service names at installation, in the Secret <name>-crt.
  autoGenerated:
    enabled: true
  # A Secret with the keys keystore-password, truststore-password and key-password. Or set the passwords directly below.
  passwordsSecret: ""
  keystorePassword: ""
  truststorePassword: ""
  keyPassword: ""
  # Host name verification between brokers: https, or empty to disable it.
  endpointIdentificationAlgorithm: https
  # Client certificate authentication on SSL listeners: required, requested or none.
  sslClientAuth: required

# The bootstrap Services, <name> and <release>-kafka-bootstrap.
service:
  type: ClusterIP
  ports:
    client: 9092
  annotations: {}
  headless:
    annotations: {}

# One Service per broker, whose address is advertised to clients outside Kubernetes.
externalAccess:
  enabled: false
  service:
    # NodePort or LoadBalancer
    type: NodePort
    ports:
      external: 9094
    # One per broker, as in [30092, 30093, 30094]. Required for NodePort, because each broker advertises its port.
    # This list and the two below may have spare entries, for brokers that you add later.
    nodePorts: []
    # The advertised host. With NodePort, defaults to the address of the node that runs the pod.
    domain: ""
    # The advertised hosts with LoadBalancer, one per broker.
    loadBalancerNames: []
    loadBalancerIPs: []
    loadBalancerSourceRanges: []
    annotations: {}
  # The addresses of the broker pool. With controller.controllerOnly, they default to those above.
  broker:
    service:
      nodePorts: []
      loadBalancerNames: []
      loadBalancerIPs: []

# -- Storage -----------------------------------------------------------------------------------------------------------
persistence:
  # If false, the data is deleted with the pod.
  enabled: true
  size: 8Gi
  # Empty uses the default storage class. "-" disables dynamic provisioning, for manually created volumes.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  existingClaim: ""
  annotations: {}
  labels: {}
  selector: {}
# What happens to the PVCs when the release is deleted or scaled down. By default they are kept.
persistentVolumeClaimRetentionPolicy:
  enabled: true
  whenDeleted: Retain
  whenScaled: Retain

# -- Backup and tiered storage -----------------------------------------------------------------------------------------
# Setting a bucket enables continuous backup. See docs/backup.md.
bucket:
  # s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, or file:///PATH on a volume that all pods share.
  # Options go in the query: s3://backups/kafka?region=eu-west-1
  url: ""
  # A Secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For workload
  # identity, set serviceAccount.annotations and podLabels instead; see docs/kubernetes.md.
  existingSecret: ""
  # A Secret whose entry "keys" has the keys that encrypt the backup. Keep a copy outside the cluster.
  encryptionSecret: ""
backup:
  # The time between restore points.
  intervalSeconds: 60
  # How long restore points are kept.
  retentionDays: 7
# Restores the backup onto empty volumes. A cluster that has data ignores these values.
restore:
  # latest, or an RFC 3339 time such as 2026-01-31T12:00:00Z.
  from: ""
  # The backup to restore from, if it is not bucket.url. It is only read.
  bucketUrl: ""
  # The generation to restore, as shown by `ottla backup list`.
  generation: ""
  # Continue past missing or corrupt objects, and lose their records.
  skipDamaged: false

# -- Pod ---------------------------------------------------------------------------------------------------------------
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
# Overrides podAntiAffinityPreset.
affinity: {}
# soft, hard or empty.
podAntiAffinityPreset: soft
topologySpreadConstraints: []
priorityClassName: ""
schedulerName: ""
runtimeClassName: ""
hostAliases: []
dnsPolicy: ""
dnsConfig: {}
terminationGracePeriodSeconds: 30
updateStrategy:
  type: RollingUpdate
podManagementPolicy: Parallel
# Keeps a rollout from stopping one broker while another is down: helm upgrade fails, and a terminating broker keeps
# serving until the cluster can do without it. A preStop hook in lifecycleHooks replaces that wait.
restartGuard:
  enabled: true
  # Maximum wait. It is added to terminationGracePeriodSeconds.
  maxWaitSeconds: 600
initContainers: []
sidecars: []
extraVolumes: []
extraVolumeMounts: []
lifecycleHooks: {}

# On OpenShift, which assigns its own IDs, the chart omits the user and group IDs.
podSecurityContext:
  enabled: true
  runAsNonRoot: true
  runAsUser: 1001
  runAsGroup: 0
  fsGroup: 1001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
containerSecurityContext:
  enabled: true
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

serviceAccount:
  create: true
  name: ""
  annotations: {}
  automountServiceAccountToken: false

# /livez succeeds while the process responds, because restarting the broker does not fix a failing disk.
livenessProbe:
  enabled: true
  initialDelaySeconds: 5
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
  successThreshold: 1
# When /readyz fails, its response body gives the reason.
readinessProbe:
  enabled: true
  initialDelaySeconds: 0
  periodSeconds: 2
  timeoutSeconds: 3
  failureThreshold: 3
  successThreshold: 1
# Not needed: /livez also succeeds during log recovery and a restore, however long they take.
startupProbe:
  enabled: false
  initialDelaySeconds: 0
  periodSeconds: 1
  timeoutSeconds: 3
  failureThreshold: 300
  successThreshold: 1
customLivenessProbe: {}
customReadinessProbe: {}
customStartupProbe: {}

# -- Topics -----------------------------------------------------------------------------------------------------------
# A Job that creates or updates these topics after each installation and upgrade. Other topics are not changed.
provisioning:
  enabled: false
  # Defaults for the topics below. With three or more brokers, a replicationFactor of 1 here means 3.
  numPartitions: 1
  replicationFactor: 1
  # [{name: orders, partitions: 3, config: {retention.ms: 604800000}}]
  topics: []
  # Set to false to create a regular Job, for tools that do not run Helm hooks.
  useHelmHooks: true
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  resources:
    requests: { cpu: 50m, memory: 32Mi }
    limits: { memory: 64Mi }
# A Deployment that applies Strimzi's KafkaTopic and KafkaUser resources. See docs/kubernetes.md.
reconciler:
  enabled: false
  # The value of the label strimzi.io/cluster on the resources. Defaults to the release name.
  cluster: ""
  # The namespace of the resources and of the users' Secrets. Defaults to the release's.
  watchedNamespace: ""
  # With watchedNamespace, create a ClusterRole that shows only whether it exists. Its deletion then revokes its users.
  createRole: true
  # If true, deleting a KafkaTopic, its namespace or its CRD deletes the topic and its records.
  deleteTopics: false
  # Install the CRDs if they are absent; they are never removed. This needs rights on the whole cluster.
  installCrds: true
  # The super users that a KafkaUser may name, such as [admin, CN=admin].
  allowedSuperUsers: []
  # How often changes made by hand are reverted, and the Secrets of passwords are read again.
  intervalSeconds: 120
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  resources:
    requests: { cpu: 10m, memory: 16Mi }
    limits: { memory: 32Mi }

# -- Mirrors -----------------------------------------------------------------------------------------------------------
# Other Kafka clusters to copy, with the same offsets. The provisioning Job creates or updates these mirrors after each
# installation and upgrade, even if provisioning.enabled is false; with ACLs, its user needs Alter on the cluster. It never
# resumes, promotes or deletes a mirror. Remove an entry before you delete its mirror, or the next upgrade creates it again.
mirrors: []
#  - name: old
#    # The source's bootstrap servers.
#    from: kafka-0.example.org:9093,kafka-1.example.org:9093
#    # Regular expressions that must match a whole name. By default, all topics and all groups' offsets are copied.
#    topics: orders|pay.*
#    exclude: .*-tmp
#    groups: .*
#    # For TLS or SASL, a Secret with the client properties file <name>.properties and the certificates that it names. The
#    # file must set security.protocol, and bootstrap.servers to the value of from. All mirrors' Secrets are mounted in one
#    # directory, so their keys must differ.
#    existingSecret: old-kafka

# -- Kafka Connect -----------------------------------------------------------------------------------------------------
# Kafka Connect workers, with their REST API at <name>-connect:8083. The console lists their connectors.
kafkaConnect:
  enabled: false
  # Your image with Kafka Connect and its plugins, such as one based on apache/kafka or confluentinc/cp-kafka-connect.
  image: ""
  replicaCount: 1
  # Starts a worker; the chart appends the path of the properties file. By default, the chart looks for connect-distributed.
  command: []
  # Worker settings, which override the chart's: {plugin.path: /opt/plugins}. They are stored in a ConfigMap, so pass
  # secrets in extraEnvVars and refer to them with a config provider.
  config: {}
  # With SASL, the user that the workers authenticate as. Defaults to the first of sasl.client.users.
  user: ""
  # If the client listener requires certificates, a Secret with the workers' tls.crt and tls.key (PKCS #8, unencrypted).
  certificateSecret: ""
  extraEnvVars: []
  extraVolumes: []
  extraVolumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  resources:
    requests: { cpu: 250m, memory: 1Gi }
    limits: { memory: 1Gi }

# -- Disruption budget, network policy and monitoring ------------------------------------------------------------------
pdb:
  create: true
  minAvailable: ""
  maxUnavailable: 1
networkPolicy:
  enabled: true
  # If false, only pods with the label <name>-client=true can reach the client and Schema Registry ports.
  allowExternal: true
  # If false, egress is limited to DNS, the other brokers, the bucket and the ports in each mirror's from. If a source's
  # brokers listen on other ports, add those to extraEgress.
  allowExternalEgress: true
  # Egress rules for the bucket. They replace the default, which opens port 443 and the endpoint's port to every address.
  bucketEgress: []
  extraIngress: []
  extraEgress: []
metrics:
  # Requires the Prometheus operator.
  serviceMonitor:
    enabled: false
    namespace: ""
    interval: 30s
    scrapeTimeout: ""
    labels: {}
    relabelings: []
    metricRelabelings: []
    honorLabels: false
    jobLabel: ""
  # The alerts from k8s/alerts. They cover every broker that Prometheus scrapes, so enable them in only one release.
  prometheusRule:
    enabled: false
    namespace: ""
    labels: {}
    # Additional rule groups.
    groups: []
  # The dashboard from k8s/alerts, as a ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    namespace: ""
    labels: { grafana_dashboard: "1" }
    annotations: {}
