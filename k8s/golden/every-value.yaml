---
# Source: ottla/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: events-kafka
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: broker
  annotations:
    example.org/owner: data
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: events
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
              app.kubernetes.io/name: events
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
  name: events-kafka
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: broker
  annotations:
    example.org/owner: data
spec:
  minAvailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: events
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
---
# Source: ottla/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: events
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
  annotations:
    a: b
    example.org/owner: data
automountServiceAccountToken: false
---
# Source: ottla/templates/extra.yaml
apiVersion: v1
kind: Secret
metadata:
  name: kafka-secret
stringData: { a: b }
---
# Source: ottla/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: events-kafka
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: broker
  annotations:
    example.org/owner: data
data:
  server.properties: |
    listeners=CLIENT://:19292
    listener.security.protocol.map=CLIENT:PLAINTEXT,EXTERNAL:PLAINTEXT,LOCAL:PLAINTEXT
    log.dirs=/var/lib/kafka/data
    ottla.http.listener=:18080
    ottla.registry.listener=:18081
    ottla.cluster.id=5L6g3nShT-eMCtK--X86sw
    log.flush.interval.messages=9223372036854775807
    log.retention.bytes=107374182400
    num.partitions=3
    ottla.log.level=debug
    auto.create.topics.enable=false
    log.cleaner.min.cleanable.ratio=0.25
    broker.rack=rack-1
---
# Source: ottla/templates/dashboard.yaml
# Grafana's sidecar finds this ConfigMap by its label.
apiVersion: v1
kind: ConfigMap
metadata:
  name: events-kafka-dashboard
  namespace: monitoring
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: metrics
    grafana_dashboard: "1"
  annotations:
    example.org/owner: data
    grafana_folder: Kafka
data:
  ottla.json: "{\"panels\":[{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":0,\"y\":0},\"id\":1,\"targets\":[{\"expr\":\"max(kafka_brokers)\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Brokers\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":4,\"y\":0},\"id\":2,\"targets\":[{\"expr\":\"sum(kafka_controller_kafkacontroller_activecontrollercount)\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Active controllers\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":8,\"y\":0},\"id\":3,\"targets\":[{\"expr\":\"max(kafka_controller_kafkacontroller_globaltopiccount)\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Topics\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":12,\"y\":0},\"id\":4,\"targets\":[{\"expr\":\"max(kafka_controller_kafkacontroller_globalpartitioncount)\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Partitions\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":16,\"y\":0},\"id\":5,\"targets\":[{\"expr\":\"sum(kafka_controller_kafkacontroller_offlinepartitionscount)\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Offline partitions\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":4,\"w\":4,\"x\":20,\"y\":0},\"id\":6,\"targets\":[{\"expr\":\"sum(kafka_server_replicamanager_underreplicatedpartitions)\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Under-replicated partitions\",\"type\":\"stat\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"cps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":4},\"id\":7,\"targets\":[{\"expr\":\"sum by (topic) (rate(kafka_server_brokertopicmetrics_messagesin_total{topic!=\\\"\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{topic}}\",\"refId\":\"A\"}],\"title\":\"Records in by topic\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":4},\"id\":8,\"targets\":[{\"expr\":\"sum by (topic) (rate(kafka_server_brokertopicmetrics_bytesin_total{topic!=\\\"\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{topic}}\",\"refId\":\"A\"}],\"title\":\"Bytes in by topic\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"Bps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":4},\"id\":9,\"targets\":[{\"expr\":\"sum by (topic) (rate(kafka_server_brokertopicmetrics_bytesout_total{topic!=\\\"\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{topic}}\",\"refId\":\"A\"}],\"title\":\"Bytes out by topic\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"reqps\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":12},\"id\":10,\"targets\":[{\"expr\":\"sum by (request) (rate(kafka_network_requestmetrics_requests_total{request!=\\\"FetchConsumer\\\"}[$__rate_interval]))\",\"legendFormat\":\"{{request}}\",\"refId\":\"A\"}],\"title\":\"Requests by API\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"ms\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":12},\"id\":11,\"targets\":[{\"expr\":\"kafka_network_requestmetrics_totaltimems{quantile=\\\"0.99\\\",request!=\\\"FetchConsumer\\\"}\",\"legendFormat\":\"{{request}}\",\"refId\":\"A\"}],\"title\":\"Request latency by API (p99)\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"ms\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":12},\"id\":12,\"targets\":[{\"expr\":\"kafka_producer_request_latency_avg\",\"legendFormat\":\"{{client_id}}\",\"refId\":\"A\"}],\"title\":\"Produce latency by client ID (mean)\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":20},\"id\":13,\"targets\":[{\"expr\":\"sum by (consumergroup, topic) (kafka_consumergroup_lag_sum)\",\"legendFormat\":\"{{consumergroup}} {{topic}}\",\"refId\":\"A\"}],\"title\":\"Consumer lag by group and topic\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":20},\"id\":14,\"targets\":[{\"expr\":\"max by (consumergroup, topic) (kafka_consumergroup_lag_seconds)\",\"legendFormat\":\"{{consumergroup}} {{topic}}\",\"refId\":\"A\"}],\"title\":\"Consumer lag in time (oldest unconsumed record)\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":20},\"id\":15,\"targets\":[{\"expr\":\"kafka_consumergroup_members\",\"legendFormat\":\"{{consumergroup}}\",\"refId\":\"A\"}],\"title\":\"Consumer group members\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":28},\"id\":16,\"targets\":[{\"expr\":\"ottla_log_dir_total_bytes\",\"legendFormat\":\"capacity\",\"refId\":\"A\"},{\"expr\":\"ottla_log_dir_used_bytes\",\"legendFormat\":\"used\",\"refId\":\"B\"},{\"expr\":\"ottla_log_dir_logs_bytes\",\"legendFormat\":\"partition logs\",\"refId\":\"C\"}],\"title\":\"Disk usage\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"s\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":28},\"id\":17,\"targets\":[{\"expr\":\"histogram_quantile(0.5, sum by (le) (rate(ottla_flush_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"p50\",\"refId\":\"A\"},{\"expr\":\"histogram_quantile(0.99, sum by (le) (rate(ottla_flush_seconds_bucket[$__rate_interval])))\",\"legendFormat\":\"p99\",\"refId\":\"B\"}],\"title\":\"Flush latency (p50, p99)\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":28},\"id\":18,\"targets\":[{\"expr\":\"rate(ottla_flush_batch_partitions_sum[$__rate_interval]) / rate(ottla_flush_batch_partitions_count[$__rate_interval])\",\"legendFormat\":\"\",\"refId\":\"A\"}],\"title\":\"Partitions per flush (mean)\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"bytes\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":0,\"y\":36},\"id\":19,\"targets\":[{\"expr\":\"process_resident_memory_bytes\",\"legendFormat\":\"resident\",\"refId\":\"A\"},{\"expr\":\"ottla_memory_limit_bytes\",\"legendFormat\":\"limit\",\"refId\":\"B\"},{\"expr\":\"ottla_memory_used_bytes\",\"legendFormat\":\"{{budget}}\",\"refId\":\"C\"}],\"title\":\"Memory\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":8,\"y\":36},\"id\":20,\"targets\":[{\"expr\":\"rate(process_cpu_seconds_total[$__rate_interval])\",\"legendFormat\":\"used\",\"refId\":\"A\"},{\"expr\":\"kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent\",\"legendFormat\":\"worker idle ratio\",\"refId\":\"B\"}],\"title\":\"CPU\",\"type\":\"timeseries\"},{\"datasource\":{\"type\":\"prometheus\",\"uid\":\"${datasource}\"},\"fieldConfig\":{\"defaults\":{\"unit\":\"short\"},\"overrides\":[]},\"gridPos\":{\"h\":8,\"w\":8,\"x\":16,\"y\":36},\"id\":21,\"targets\":[{\"expr\":\"ottla_connections\",\"legendFormat\":\"open\",\"refId\":\"A\"},{\"expr\":\"ottla_connections_max\",\"legendFormat\":\"limit\",\"refId\":\"B\"},{\"expr\":\"rate(ottla_connections_foreign_total[$__rate_interval])\",\"legendFormat\":\"{{protocol}} on a Kafka port\",\"refId\":\"C\"}],\"title\":\"Connections\",\"type\":\"timeseries\"}],\"refresh\":\"30s\",\"schemaVersion\":39,\"tags\":[\"kafka\"],\"templating\":{\"list\":[{\"label\":\"Data source\",\"name\":\"datasource\",\"query\":\"prometheus\",\"type\":\"datasource\"}]},\"time\":{\"from\":\"now-1h\",\"to\":\"now\"},\"timezone\":\"browser\",\"title\":\"Ottla\",\"uid\":\"ottla\",\"version\":1}"
---
# Source: ottla/templates/extra.yaml
apiVersion: v1
data:
  a: b
kind: ConfigMap
metadata:
  name: 'kafka-extra'
---
# Source: ottla/templates/provisioning.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: events-kafka-provisioning
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: provisioning
  annotations:
    example.org/owner: data
data:
  topics.yaml: |
    topics:
      - name: "student-events"
        partitions: 3
        replicas: 1
        config:
          cleanup.policy: "compact,delete"
          min.cleanable.dirty.ratio: "0.25"
          retention.ms: "604800000"
      - name: "todo.tasks.created"
        partitions: 2
        replicas: 1
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: events-kafka
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: bootstrap
  annotations:
    a: b
    example.org/owner: data
spec:
  type: ClusterIP
  ports:
    - name: tcp-client
      port: 9092
      targetPort: tcp-client
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-kafka-bootstrap
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: bootstrap
  annotations:
    a: b
    example.org/owner: data
spec:
  type: ClusterIP
  ports:
    - name: tcp-client
      port: 9092
      targetPort: tcp-client
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
# Provides the advertised broker names. They resolve before a pod is ready, so that peers and tools can reach it.
apiVersion: v1
kind: Service
metadata:
  name: events-kafka-headless
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: broker
  annotations:
    c: d
    example.org/owner: data
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: tcp-client
      port: 19292
      targetPort: tcp-client
      appProtocol: tcp
    - name: tcp-controller
      port: 9093
      targetPort: tcp-controller
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: events-kafka-metrics
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: metrics
  annotations:
    example.org/owner: data
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 18080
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
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: events-kafka-schema-registry
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: schema-registry
  annotations:
    example.org/owner: data
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8081
      targetPort: registry
      appProtocol: http
  selector:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events-kafka
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: broker
  annotations:
    example.org/owner: data
spec:
  replicas: 1
  serviceName: events-kafka-headless
  podManagementPolicy: OrderedReady
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: events
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: events
        ottla/pool: controller
        sidecar.istio.io/inject: "true"
        team: data
      annotations:
        checksum/config: 92cc1f6f2d94cd58d54d72f197b9a36d63e14186e4a51f200f69236d14473fc2
        example.org/owner: data
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: events
      automountServiceAccountToken: false
      # Otherwise a Service named kafka injects variables such as KAFKA_PORT=tcp://... into the environment.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: broker
                app.kubernetes.io/instance: kafka
                app.kubernetes.io/name: events
            topologyKey: kubernetes.io/hostname
      dnsConfig:
        nameservers:
        - 192.0.2.53
      dnsPolicy: None
      hostAliases:
      - hostnames:
        - a.example.org
        ip: 192.0.2.1
      nodeSelector:
        kubernetes.io/arch: amd64
      priorityClassName: high
      runtimeClassName: gvisor
      schedulerName: other
      tolerations:
      - effect: NoSchedule
        key: dedicated
        operator: Equal
        value: kafka
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            team: data
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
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
          args:
            - --config
            - /etc/ottla/server.properties
          env:
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: 1@events-kafka-0.events-kafka-headless.events.svc.cluster.test:9093
            - name: KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE
              value: "true"
            - name: OTTLA_REJOIN_AFTER_REMOVAL
              value: "true"
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://events-kafka-0.events-kafka-headless.events.svc.cluster.test:19292
            - name: KAFKA_LOG_RETENTION_HOURS
              value: "24"
          envFrom:
            - configMapRef: { name: more }
            - secretRef: { name: secret }
          ports:
            - { name: tcp-client, containerPort: 19292 }
            - { name: tcp-controller, containerPort: 9093 }
            - { name: http, containerPort: 18080 }
            - { name: registry, containerPort: 18081 }
          startupProbe:
            httpGet: { path: /livez, port: http }
            failureThreshold: 300
            initialDelaySeconds: 0
            periodSeconds: 1
            successThreshold: 1
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /livez, port: http }
            failureThreshold: 6
            initialDelaySeconds: 5
            periodSeconds: 10
            successThreshold: 1
            timeoutSeconds: 5
          readinessProbe:
            tcpSocket:
              port: tcp-client
          lifecycle:
            preStop:
              exec:
                command:
                - sleep
                - "1"
          resources:
            limits:
              memory: 64Mi
            requests:
              cpu: 100m
              memory: 64Mi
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
            - mountPath: /more
              name: more
      volumes:
        - name: config
          configMap:
            name: events-kafka
        # Scratch space for shells and tools run with kubectl exec.
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
        - emptyDir: {}
          name: more
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Delete
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: kafka
          app.kubernetes.io/name: events
          backup: "yes"
        annotations:
          a: b
      spec:
        accessModes:
          - ReadWriteOncePod
        resources:
          requests:
            storage: 8Gi
        storageClassName: ""
        selector:
          matchLabels:
            disk: fast
---
# Source: ottla/templates/provisioning.yaml
# Creates or updates provisioning.topics on each installation and upgrade. Other topics are not changed.
apiVersion: batch/v1
kind: Job
metadata:
  name: events-kafka-provisioning-3304e888
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: provisioning
  annotations:
    example.org/owner: data
spec:
  backoffLimit: 5
  activeDeadlineSeconds: 900
  template:
    metadata:
      labels:
        app.kubernetes.io/component: provisioning
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: events
        events-kafka-client: "true"
        sidecar.istio.io/inject: "false"
        team: data
      annotations:
        a: b
        linkerd.io/inject: disabled
    spec:
      restartPolicy: OnFailure
      enableServiceLinks: false
      automountServiceAccountToken: false
      nodeSelector:
        kubernetes.io/arch: amd64
      tolerations:
        - effect: NoSchedule
          key: dedicated
          operator: Equal
          value: kafka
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
              value: events-kafka:9092
          command:
            - /bin/sh
            - -ec
            - |
              ottla cub kafka-ready -b events-kafka:9092 1 300
              while [ $# -gt 0 ]; do
                # During an upgrade, a broker has a new Secret only after its restart.
                until ottla mirror create "$1" "$2" "$3" "$4" "$5" --update; do sleep 10; done
                shift 5
              done
              exec ottla topic apply -f /topics/topics.yaml
            - sh
          args:
            - old
            - --exclude=
            - --from=kafka.old:9092
            - --groups=.*
            - --topics=.*
          resources:
            limits:
              memory: 48Mi
            requests:
              cpu: 10m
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
          configMap: { name: events-kafka-provisioning }
---
# Source: ottla/templates/prometheusrule.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: events-kafka
  namespace: monitoring
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: metrics
    release: prometheus
  annotations:
    example.org/owner: data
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
    - name: own
      rules:
      - alert: Own
        expr: vector(1)
---
# Source: ottla/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: events-kafka
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: metrics
    release: prometheus
  annotations:
    example.org/owner: data
spec:
  jobLabel: app.kubernetes.io/instance
  endpoints:
    - port: http
      path: /metrics
      interval: 15s
      scrapeTimeout: 10s
      honorLabels: true
      relabelings:
        - action: labelmap
          regex: __meta_kubernetes_pod_label_(.+)
      metricRelabelings:
        - action: drop
          regex: go_.*
          sourceLabels:
          - __name__
  namespaceSelector:
    matchNames:
      - events
  selector:
    matchLabels:
      app.kubernetes.io/name: events
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: metrics
---
# Source: ottla/templates/scale-down.yaml
# Lets the Job reach DNS and the brokers in a namespace that denies egress by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: events-kafka-scale-down
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: scale-down
  annotations:
    example.org/owner: data
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-1"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: events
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
              app.kubernetes.io/name: events
              app.kubernetes.io/instance: kafka
              app.kubernetes.io/component: broker
---
# Source: ottla/templates/tests/doctor.yaml
# helm test: checks the release as a client would. The pod is kept until the next test, so that --logs can read it.
apiVersion: v1
kind: Pod
metadata:
  name: events-kafka-test
  namespace: events
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: events
    app.kubernetes.io/version: 0.1.0
    events-kafka-client: "true"
    helm.sh/chart: ottla-0.1.0
    sidecar.istio.io/inject: "false"
    team: data
  annotations:
    example.org/owner: data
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
          value: events-kafka:9092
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
# Source: ottla/templates/scale-down.yaml
# Drains the pods that the upgrade would delete. Argo CD also runs it before the first sync, so it must start without any of
# the release's other objects.
apiVersion: batch/v1
kind: Job
metadata:
  name: events-kafka-scale-down
  namespace: events
  labels:
    app.kubernetes.io/name: events
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    team: data
    app.kubernetes.io/component: scale-down
  annotations:
    example.org/owner: data
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/component: scale-down
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: events
        events-kafka-client: "true"
        sidecar.istio.io/inject: "false"
        team: data
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      nodeSelector:
        kubernetes.io/arch: amd64
      tolerations:
        - effect: NoSchedule
          key: dedicated
          operator: Equal
          value: kafka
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
              value: events-kafka-0.events-kafka-headless.events.svc.cluster.test:19292,events-kafka:9092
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
                for ordinal in $(echo "$members" | sed -n "s/.*\"host\": *\"$1-\([0-9]*\)[.]events-kafka-headless[.].*/\1/p"); do
                  if [ "$ordinal" -ge "$2" ]; then ids="$ids $(( ordinal + $3 ))"; fi
                done
                ordinal=$2
                while resolves "$1-$ordinal.events-kafka-headless.events.svc.cluster.test"; do
                  ids="$ids $(( ordinal + $3 ))"
                  ordinal=$(( ordinal + 1 ))
                done
              }
              members=$(timeout 20 ottla cluster describe -o json) || true
              if [ -z "$members" ] && resolves events-kafka.events.svc.cluster.test; then
                echo "no broker responds, so volumes could be deleted without being drained; set persistentVolumeClaimRetentionPolicy.whenScaled=Retain for this upgrade" >&2
                exit 1
              fi
              ids=
              find_surplus events-kafka 1 1
              find_surplus events-kafka-broker 0 100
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
