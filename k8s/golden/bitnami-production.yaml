---
# Source: ottla/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: tcp-client
        - port: registry
    # Health and metrics; whoever wants more has to log in, or comes by kubectl port-forward.
    - ports:
        - port: http
  egress:
    - {}
---
# Source: ottla/templates/pdb.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
---
# Source: ottla/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
automountServiceAccountToken: false
---
# Source: ottla/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
data:
  server.properties: |
    listeners=CLIENT://:9092,LOCAL://127.0.0.1:19092
    listener.security.protocol.map=CLIENT:PLAINTEXT,EXTERNAL:PLAINTEXT,LOCAL:PLAINTEXT
    log.dirs=/var/lib/kafka/data
    ottla.http.listener=:8080
    ottla.registry.listener=:8081
    auto.create.topics.enable=false
    default.replication.factor=1
    delete.topic.enable=true
    log.retention.bytes=1073741824
    log.retention.hours=168
    log.segment.bytes=1073741824
    num.partitions=3
    offsets.topic.replication.factor=1
---
# Source: ottla/templates/provisioning.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka-provisioning
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: provisioning
data:
  topics.yaml: |
    topics:
      - name: "student-events"
        partitions: 3
        replicas: 1
        config:
          retention.ms: "604800000"
      - name: "agent-responses"
        partitions: 6
        replicas: 1
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: bootstrap
spec:
  type: ClusterIP
  ports:
    - name: tcp-client
      port: 9092
      targetPort: tcp-client
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-kafka-bootstrap
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: bootstrap
spec:
  type: ClusterIP
  ports:
    - name: tcp-client
      port: 9092
      targetPort: tcp-client
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
# The names that clients are told. They resolve before a broker is ready, or it could not be reached by its own tools.
apiVersion: v1
kind: Service
metadata:
  name: kafka-headless
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: tcp-client
      port: 9092
      targetPort: tcp-client
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-metrics
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: metrics
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8080
      targetPort: http
      appProtocol: http
    # Where monitors of other charts look: kafka_exporter's port and the JMX exporter's.
    - name: metrics
      port: 9308
      targetPort: http
      appProtocol: http
    - name: tcp-prometheus
      port: 9404
      targetPort: http
      appProtocol: http
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-schema-registry
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: schema-registry
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8081
      targetPort: registry
      appProtocol: http
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  replicas: 1
  serviceName: kafka-headless
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: kafka
      annotations:
        checksum/config: 0ad9931e240da4e4340ac1ec5ff6b7822c81de342dfb684665be70e445ca8a15
    spec:
      serviceAccountName: kafka
      automountServiceAccountToken: false
      # A Service called kafka would put KAFKA_PORT=tcp://... into the environment, and more of that kind.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: broker
                  app.kubernetes.io/instance: kafka
                  app.kubernetes.io/name: kafka
              topologyKey: kubernetes.io/hostname
            weight: 1
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 0
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: kafka
          image: "ottla:0.1.0"
          imagePullPolicy: IfNotPresent
          command:
            - ottla
            - broker
            - --config
            - /etc/ottla/server.properties
          env:
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://kafka-0.kafka-headless.kafka.svc.cluster.local:9092
          ports:
            - { name: tcp-client, containerPort: 9092 }
            - { name: http, containerPort: 8080 }
            - { name: registry, containerPort: 8081 }
          livenessProbe:
            httpGet: { path: /livez, port: http }
            failureThreshold: 6
            initialDelaySeconds: 5
            periodSeconds: 10
            successThreshold: 1
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            failureThreshold: 3
            initialDelaySeconds: 0
            periodSeconds: 2
            successThreshold: 1
            timeoutSeconds: 3
          resources:
            limits:
              cpu: 1
              memory: 4Gi
            requests:
              cpu: 2
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: data, mountPath: /var/lib/kafka/data }
            - { name: config, mountPath: /etc/ottla, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap:
            name: kafka
        # For the shell and the tools, when somebody works in the pod.
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: kafka
          app.kubernetes.io/name: kafka
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 100Gi
---
# Source: ottla/templates/prometheusrule.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: metrics
spec:
  groups:
    - name: kafka-cluster
      rules:
        - alert: KafkaDown
          expr: 'absent(kafka_server_kafkaserver_brokerstate)'
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: 'No broker answers Prometheus. Look at its log; if it runs, at ottla.http.listener.'
        - alert: KafkaBrokersMissing
          expr: 'max(kafka_brokers) < max(max_over_time(kafka_brokers[1d]))'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'There are fewer brokers than there were within a day.'
        - alert: KafkaBrokerDown
          expr: '(kafka_server_replicamanager_leadercount == 0) and on () (max(kafka_controller_kafkacontroller_globalpartitioncount) > 0)'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The broker leads no partition, though there are some.'
        - alert: KafkaNotOneController
          expr: 'sum(kafka_controller_kafkacontroller_activecontrollercount) != 1'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'There is not exactly one controller: topics can be neither created nor changed.'
        - alert: KafkaQuorumLost
          expr: 'max(kafka_server_raftmetrics_current_leader) < 0'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'No controller, because a majority of the nodes is missing or cannot be reached. Start them: until then nobody takes over from a broker that is lost.'
        - alert: KafkaBrokerFenced
          expr: 'sum(kafka_controller_kafkacontroller_fencedbrokercount) > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'A broker of the cluster does not serve. ottla cluster says which one, and for how long.'
        - alert: KafkaOfflinePartitions
          expr: 'sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'Partitions cannot be read or written. ottla doctor names them and the brokers to start; of a damaged log the broker names the file to restore.'
        - alert: KafkaProducersLackReplicas
          expr: 'kafka_server_replicamanager_underminisrpartitioncount > 0'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'Producers with acks=all are refused on some partitions, because too few replicas are in sync. ottla doctor says which broker to start.'
        - alert: KafkaUnderReplicatedPartitions
          expr: 'kafka_server_replicamanager_underreplicatedpartitions > 0'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Partitions have replicas that are not in sync, and one more loss may stop them. ottla doctor says which broker is missing.'
        - alert: KafkaISRShrink
          expr: 'rate(kafka_server_replicamanager_isrshrinks_total[5m]) > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Replicas fall out of sync: a broker, its disk or the network is slow.'
        - alert: KafkaLeaderElectionRateHigh
          expr: 'rate(kafka_controller_controllerstats_leaderelectionrateandtimems_count[5m]) > 0.1'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Leaders are elected again and again: a broker comes and goes.'
    - name: kafka-clients
      rules:
        - alert: KafkaConsumerLagHigh
          expr: 'kafka_consumergroup_lag > 1000'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A group is more than 1,000 records behind on a partition.'
        - alert: KafkaConsumerLagOld
          expr: 'kafka_consumergroup_lag_seconds > 300'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A group has not consumed a record that is older than five minutes.'
        - alert: KafkaProducerLatencyHigh
          expr: 'kafka_producer_request_latency_avg > 1000'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Produce requests of a client id take more than a second on average.'
    - name: kafka-disk
      rules:
        - alert: KafkaDiskUsageHigh
          expr: 'ottla_log_dir_used_bytes / ottla_log_dir_total_bytes > 0.80'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'The volume of the logs is more than 80% full. Lower retention.ms, retention.bytes or ottla.log.retention.total.bytes, or make the volume larger.'
        - alert: KafkaVolumeUsageHigh
          expr: 'kubelet_volume_stats_used_bytes / kubelet_volume_stats_capacity_bytes > 0.85'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A persistent volume is more than 85% full.'
        - alert: OttlaProducersRefused
          expr: 'ottla_log_dir_nearly_full == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The disk is nearly full, so producers are refused until there is space.'
        - alert: OttlaLogDirOffline
          expr: 'ottla_log_dir_offline == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The disk failed and the log directory takes no more writes. Check the disk and restart the broker.'
        - alert: OttlaDiskStalled
          expr: 'ottla_log_dir_stalled == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The disk does not respond, so the broker is not ready and leads nothing in a cluster. Check the disk; the broker resumes by itself.'
        - alert: OttlaCorruptionFound
          expr: 'ottla_scrub_corruptions_total > 0 unless ottla_scrub_corruptions_total == ottla_scrub_corruptions_total offset 1h'
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: 'The broker found corrupt records within the last hour. Its log names the file. A replicated partition is repaired from a peer; check the disk.'
        - alert: OttlaCorruptionNotRepaired
          expr: 'ottla_partitions_corrupt > 0'
          for: 10m
          labels:
            severity: critical
          annotations:
            summary: 'Corrupt records cannot be read, and no other replica has replaced them. Start the missing replicas, or restore the file that the log names.'
    - name: kafka-security
      rules:
        - alert: OttlaCertificateExpires
          expr: 'ottla_certificate_expiry_seconds < 14 * 86400'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A certificate of a listener expires within two weeks, and clients refuse it then. A new one in its place is taken without a restart.'
---
# Source: ottla/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: kafka
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: metrics
    release: prometheus
spec:
  endpoints:
    - port: http
      path: /metrics
      interval: 30s
      honorLabels: false
  namespaceSelector:
    matchNames:
      - kafka
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: metrics
---
# Source: ottla/templates/tests/doctor.yaml
# helm test: what a client needs, from the name that it is given on. The pod stays until the next test, as --logs reads it.
apiVersion: v1
kind: Pod
metadata:
  name: kafka-test
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: test
    kafka-client: "true"
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    runAsGroup: 0
    runAsNonRoot: true
    runAsUser: 1001
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: test
      image: "ottla:0.1.0"
      imagePullPolicy: IfNotPresent
      env:
        - name: OTTLA_BOOTSTRAP_SERVER
          value: kafka:9092
      # From the name that clients are given to a record there and back; a line for each check, with the cure. A network
      # that enforces policies may let a new pod through only after a moment, which is no fault of the broker.
      command:
        - /bin/sh
        - -ec
        - |
          ottla cub kafka-ready -b "$OTTLA_BOOTSTRAP_SERVER" 1 20 >/dev/null 2>&1 || true
          exec ottla doctor
      resources:
        requests: { cpu: 50m, memory: 32Mi }
        limits: { memory: 64Mi }
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
---
# Source: ottla/templates/provisioning.yaml
# Makes the topics what the values say, as often as the release changes; those that it does not name stay as they are.
apiVersion: batch/v1
kind: Job
metadata:
  name: kafka-provisioning
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: provisioning
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 5
  activeDeadlineSeconds: 900
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kafka
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/component: provisioning
        kafka-client: "true"
    spec:
      restartPolicy: OnFailure
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsGroup: 0
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: provisioning
          image: "ottla:0.1.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: OTTLA_BOOTSTRAP_SERVER
              value: kafka:9092
          command:
            - /bin/sh
            - -ec
            - |
              ottla cub kafka-ready -b kafka:9092 1 300
              exec ottla topic apply -f /topics/topics.yaml
          resources:
            limits:
              memory: 64Mi
            requests:
              cpu: 50m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: topics, mountPath: /topics, readOnly: true }
      volumes:
        - name: topics
          configMap: { name: kafka-provisioning }
