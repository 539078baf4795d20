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
    # Brokers only: without node authentication, any host that reaches this port can join the cluster.
    - ports:
        - port: tcp-controller
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
              app.kubernetes.io/component: broker
    # Health checks and metrics. The console requires authentication or kubectl port-forward.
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
# Provides the advertised broker names. They resolve before a pod is ready, so that peers and tools can reach it.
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
    - name: tcp-controller
      port: 9093
      targetPort: tcp-controller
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
    # The ports of kafka_exporter and jmx_exporter, for monitors written for other charts.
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
        ottla/pool: controller
      annotations:
        checksum/config: 0ad9931e240da4e4340ac1ec5ff6b7822c81de342dfb684665be70e445ca8a15
    spec:
      serviceAccountName: kafka
      automountServiceAccountToken: false
      # Otherwise a Service named kafka injects variables such as KAFKA_PORT=tcp://... into the environment.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 630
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
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: 1@kafka-0.kafka-headless.kafka.svc.cluster.local:9093
            - name: KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE
              value: "true"
            - name: OTTLA_REJOIN_AFTER_REMOVAL
              value: "true"
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://kafka-0.kafka-headless.kafka.svc.cluster.local:9092
          ports:
            - { name: tcp-client, containerPort: 9092 }
            - { name: tcp-controller, containerPort: 9093 }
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
          lifecycle:
            preStop:
              exec:
                command:
                - /bin/sh
                - -c
                - |-
                  get() { timeout 5 wget -q -Y off -O /dev/null "http://127.0.0.1:8080/$1" 2>&1 && echo ' 200'; }
                  deadline=$(( $(date +%s) + 600 ))
                  calm=0 unnamed=0
                  while [ "$(date +%s)" -lt "$deadline" ] && [ $unnamed -lt 10 ] && ! get readyz | grep -q -e ' 503' -e refused; do
                    if get restartz | grep -q -e ' 200' -e ' 404'; then calm=$(( calm + 1 )); else calm=0; fi
                    if [ $calm -gt 0 ]; then break; fi
                    if timeout 2 nslookup -type=a "kafka-0.kafka-headless.kafka.svc.cluster.local" 2>&1 | grep -q NXDOMAIN; then unnamed=$(( unnamed + 1 )); else unnamed=0; fi
                    sleep 1
                  done
          resources:
            limits:
              cpu: 1
              memory: 4Gi
            requests:
              cpu: 1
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
        # Scratch space for shells and tools run with kubectl exec.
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
            summary: 'Prometheus cannot scrape any broker. Check the broker log; if the broker is running, check ottla.http.listener.'
        - alert: KafkaBrokersMissing
          expr: 'max(kafka_brokers) < max(max_over_time(kafka_brokers[1d]))'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The cluster has fewer brokers than it had during the last 24 hours.'
        - alert: KafkaBrokerDown
          expr: '(kafka_server_replicamanager_leadercount == 0) and on () (max(kafka_controller_kafkacontroller_globalpartitioncount) > 0)'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The broker leads no partitions, although the cluster has partitions.'
        - alert: KafkaNotOneController
          expr: 'sum(kafka_controller_kafkacontroller_activecontrollercount) != 1'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The cluster does not have exactly one active controller. Topics cannot be created or changed.'
        - alert: KafkaQuorumLost
          expr: 'max(kafka_server_raftmetrics_current_leader) < 0'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The metadata quorum is lost: a majority of the nodes is down or unreachable, so failover is not possible. Start the missing nodes.'
        - alert: KafkaBrokerFenced
          expr: 'sum(kafka_controller_kafkacontroller_fencedbrokercount) > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'A broker is fenced and is not serving clients. Run ottla cluster to see which broker and for how long.'
        - alert: KafkaOfflinePartitions
          expr: 'sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'Partitions are offline and cannot be read or written. Run ottla doctor to list them and the brokers to start. For a corrupt log, the broker logs the file to restore.'
        - alert: KafkaProducersLackReplicas
          expr: 'kafka_server_replicamanager_underminisrpartitioncount > 0'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'Partitions are below min.insync.replicas and reject writes with acks=all. Run ottla doctor to see which broker to start.'
        - alert: KafkaUnderReplicatedPartitions
          expr: 'kafka_server_replicamanager_underreplicatedpartitions > 0'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Partitions are under-replicated, and another failure may make them unavailable. Run ottla doctor to see which broker is down or lagging.'
        - alert: KafkaISRShrink
          expr: 'rate(kafka_server_replicamanager_isrshrinks_total[5m]) > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Replicas are dropping out of the ISR. Check for a slow broker, disk or network.'
        - alert: KafkaLeaderElectionRateHigh
          expr: 'rate(kafka_controller_controllerstats_leaderelectionrateandtimems_count[5m]) > 0.1'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Leader elections are frequent. Check for a broker that keeps restarting or losing its connection.'
    - name: kafka-clients
      rules:
        - alert: KafkaConsumerLagHigh
          expr: 'kafka_consumergroup_lag > 1000'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Consumer lag exceeds 1,000 records on a partition.'
        - alert: KafkaConsumerLagOld
          expr: 'kafka_consumergroup_lag_seconds > 300'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Consumer lag exceeds five minutes on a partition.'
        - alert: OttlaShareGroupStalled
          expr: 'ottla_share_group_stalled_seconds > 300'
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: 'A share group has finished no record of a partition with lag for five minutes. Run ottla doctor.'
        - alert: KafkaProducerLatencyHigh
          expr: 'kafka_producer_request_latency_avg > 1000'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'The mean produce latency of a client ID exceeds one second.'
    - name: kafka-disk
      rules:
        - alert: KafkaDiskUsageHigh
          expr: 'ottla_log_dir_used_bytes / ottla_log_dir_total_bytes > 0.80'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'The data volume is more than 80% full. Expand it, or lower retention.ms, retention.bytes or ottla.log.retention.total.bytes.'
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
            summary: 'The disk is nearly full, and the broker is rejecting produce requests. Free up space or expand the volume.'
        - alert: OttlaLogDirOffline
          expr: 'ottla_log_dir_offline == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The log directory is offline after a disk error and rejects writes. Check the disk and restart the broker.'
        - alert: OttlaDiskStalled
          expr: 'ottla_log_dir_stalled == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The disk is not responding. The broker is not ready and, in a cluster, has given up its leaderships. Check the disk; the broker resumes automatically.'
        - alert: OttlaCorruptionFound
          expr: 'ottla_scrub_corruptions_total > 0 unless ottla_scrub_corruptions_total == ottla_scrub_corruptions_total offset 1h'
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: 'The broker found corrupt records in the last hour and logged the file name. Replicated partitions are repaired from another replica. Check the disk.'
        - alert: OttlaCorruptionNotRepaired
          expr: 'ottla_partitions_corrupt > 0'
          for: 10m
          labels:
            severity: critical
          annotations:
            summary: 'Corrupt records are unreadable and have not been repaired from another replica. Start the missing replicas, or restore the file named in the broker log.'
    - name: kafka-security
      rules:
        - alert: OttlaCertificateExpires
          expr: 'ottla_certificate_expiry_seconds < 14 * 86400'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A listener certificate expires within two weeks. Replace the file before clients reject it; the broker reloads it without a restart.'
    - name: kafka-backup
      rules:
        - alert: OttlaBackupStale
          expr: 'ottla_backup_restore_point_age_seconds > 600'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The newest restore point is more than 10 minutes old, so newer data is not backed up. Run ottla doctor for the cause.'
        - alert: OttlaBackupProblem
          expr: 'ottla_backup_problems > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'The broker reports a problem with its backup or bucket. Run ottla doctor for the cause and the remedy.'
    # Leaders move between brokers, so these rules combine the brokers' series.
    - name: kafka-mirror
      rules:
        - alert: OttlaMirrorLagging
          expr: 'max without (instance, pod) (ottla_mirror_lag_seconds) > 300 unless max without (instance, pod) (ottla_mirror_paused) == 1'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'A mirror is more than five minutes behind its source, so a failover could lose that much. Run ottla mirror describe for the topics and the cause.'
        - alert: OttlaMirrorStopped
          expr: 'max without (instance, pod) (ottla_mirror_stopped_partitions) > 0'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'A mirror has stopped copying partitions and needs an operator. Run ottla mirror describe for the cause and the remedy.'
        - alert: OttlaMirrorProblem
          expr: 'max without (instance, pod) (ottla_mirror_problems) > 0'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A mirror cannot copy some topics, settings or group offsets. Run ottla mirror describe for the cause and the remedy.'
        - alert: OttlaMirrorPaused
          expr: 'max without (instance, pod) (ottla_mirror_paused) == 1'
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: 'A mirror has been paused for an hour; a restored cluster starts with its mirrors paused. Run ottla mirror describe, then resume or promote it.'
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
# Source: ottla/templates/scale-down.yaml
# Lets the Job reach DNS and the brokers in a namespace that denies egress by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kafka-scale-down
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: scale-down
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-1"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: scale-down
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
        # OpenShift's DNS pods.
        - { port: 5353, protocol: UDP }
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
              app.kubernetes.io/component: broker
---
# Source: ottla/templates/tests/doctor.yaml
# helm test: checks the release as a client would. The pod is kept until the next test, so that --logs can read it.
apiVersion: v1
kind: Pod
metadata:
  name: kafka-test
  namespace: kafka
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kafka
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: ottla-0.1.0
    kafka-client: "true"
    sidecar.istio.io/inject: "false"
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    linkerd.io/inject: disabled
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
      # ottla doctor checks each step from the bootstrap address to producing and consuming a record. The wait comes
      # first because a NetworkPolicy can take a moment to admit a new pod.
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
# Creates or updates provisioning.topics on each installation and upgrade. Other topics are not changed.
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
        app.kubernetes.io/component: provisioning
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: kafka
        kafka-client: "true"
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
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
---
# Source: ottla/templates/scale-down.yaml
# Drains the pods that the upgrade would delete. Argo CD also runs it before the first sync, so it must start without any of
# the release's other objects.
apiVersion: batch/v1
kind: Job
metadata:
  name: kafka-scale-down
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: scale-down
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/component: scale-down
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: kafka
        kafka-client: "true"
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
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
        - name: scale-down
          image: "ottla:0.1.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: OTTLA_BOOTSTRAP_SERVER
              value: kafka-0.kafka-headless.kafka.svc.cluster.local:9092,kafka:9092
          command:
            - /bin/sh
            - -ec
            - |
              resolves() {
                for attempt in 1 2 3 4 5; do
                  case $(nslookup "$1" 2>&1) in
                    *Name:*) return 0 ;;
                    *NXDOMAIN* | *"No answer"*) return 1 ;;
                  esac
                  sleep 2
                done
                echo "cannot tell whether $1 exists, because DNS does not respond; repair DNS, or set scaleDown.enabled=false" >&2
                exit 1
              }
              # find_surplus STATEFULSET COUNT FIRST_ID
              find_surplus() {
                for ordinal in $(echo "$members" | sed -n "s/.*\"host\": *\"$1-\([0-9]*\)[.]kafka-headless[.].*/\1/p"); do
                  if [ "$ordinal" -ge "$2" ]; then ids="$ids $(( ordinal + $3 ))"; fi
                done
                ordinal=$2
                while resolves "$1-$ordinal.kafka-headless.kafka.svc.cluster.local"; do
                  ids="$ids $(( ordinal + $3 ))"
                  ordinal=$(( ordinal + 1 ))
                done
              }
              members=$(timeout 20 ottla cluster describe -o json) || true
              ids=
              find_surplus kafka 1 1
              find_surplus kafka-broker 0 100
              if [ -z "$ids" ]; then echo "no pods to drain"; exit 0; fi
              ids=$(printf '%s\n' $ids | sort -nu | paste -sd, -)
              if ottla cluster remove "$ids" --if-present --lower-replication-factor; then exit 0; fi
              # The pods stay, so they must not leave the cluster later.
              ottla cluster remove "$ids" --if-present --cancel || true
              echo "cannot remove the nodes $ids, so no pod is deleted; correct the cause above and upgrade again" >&2
              exit 1
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: { cpu: 50m, memory: 32Mi }
            limits: { memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
