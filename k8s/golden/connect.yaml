---
# Source: ottla/templates/connect.yaml
# The REST API has no authentication, and a connector acts with the workers' credentials.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kafka-connect
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: connect
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: connect
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: rest
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
        - podSelector:
            matchLabels:
              kafka-connect-client: "true"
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
    - ports:
        - port: tcp-external
    # Health checks and metrics. The console requires authentication or kubectl port-forward.
    - ports:
        - port: http
  egress:
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
              app.kubernetes.io/component: broker
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: kafka
              app.kubernetes.io/component: connect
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
# Source: ottla/templates/secrets.yaml
# SASL credentials. A password that is not set is generated once and kept across upgrades.
apiVersion: v1
kind: Secret
metadata:
  name: kafka-user-passwords
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
type: Opaque
data:
  client-passwords: "YWRtaW4tcGFzc3dvcmQsY29ubmVjdC1wYXNzd29yZA=="
  client-users: "YWRtaW4sY29ubmVjdA=="
  controller-password: "Y29udHJvbGxlci1wYXNzd29yZA=="
  inter-broker-password: "YnJva2VyLXBhc3N3b3Jk"
---
# Source: ottla/templates/secrets.yaml
# Authenticates the brokers to each other. Immutable, because a broker that restarted with another value could not rejoin.
apiVersion: v1
kind: Secret
metadata:
  name: kafka-cluster-secret
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
type: Opaque
immutable: true
data:
  cluster-secret: "OTVmY2FkZGJiNjE3OGQyNGEzYWUwMGI1ODlkMDBlY2Y2OGZjNTNjNGJkNzliZDk4NzE0YzFlZmZhMTgwMmJlZg=="
---
# Source: ottla/templates/secrets.yaml
# Generated at installation and kept across upgrades. Clients must trust ca.crt.
apiVersion: v1
kind: Secret
metadata:
  name: kafka-crt
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
type: kubernetes.io/tls
data:
  ca.crt: MADE
  tls.crt: MADE
  tls.key: MADE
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
    listeners=CLIENT://:9092,EXTERNAL://:9094,LOCAL://127.0.0.1:19092
    listener.security.protocol.map=CLIENT:SASL_SSL,EXTERNAL:SASL_SSL,LOCAL:SASL_PLAINTEXT
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
    sasl.mechanism.inter.broker.protocol=PLAIN
    ssl.endpoint.identification.algorithm=https
    log.dirs=/var/lib/kafka/data
    ottla.http.listener=:8080
    ottla.registry.listener=:8081
    ottla.connect.urls=http://kafka-connect:8083
---
# Source: ottla/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka-broker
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
    listeners=CLIENT://:9092,EXTERNAL://:9094,LOCAL://127.0.0.1:19092,CONTROLLER://:9093
    listener.security.protocol.map=CLIENT:SASL_SSL,EXTERNAL:SASL_SSL,LOCAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
    sasl.mechanism.inter.broker.protocol=PLAIN
    controller.listener.names=CONTROLLER
    ssl.endpoint.identification.algorithm=https
    log.dirs=/var/lib/kafka/data
    ottla.http.listener=:8080
    ottla.registry.listener=:8081
    ottla.connect.urls=http://kafka-connect:8083
---
# Source: ottla/templates/connect.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka-connect
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: connect
data:
  connect.properties: |
    bootstrap.servers=kafka:9092
    config.storage.replication.factor=-1
    config.storage.topic=kafka-connect-configs
    group.id=kafka-connect
    key.converter=org.apache.kafka.connect.json.JsonConverter
    key.converter.schema.registry.url=https://kafka-0.kafka-headless.kafka.svc.cluster.local:8081,https://kafka-1.kafka-headless.kafka.svc.cluster.local:8081
    listeners=http://:8083
    offset.storage.replication.factor=-1
    offset.storage.topic=kafka-connect-offsets
    plugin.path=/opt/plugins
    status.storage.replication.factor=-1
    status.storage.topic=kafka-connect-status
    value.converter=org.apache.kafka.connect.json.JsonConverter
    value.converter.schema.registry.url=https://kafka-0.kafka-headless.kafka.svc.cluster.local:8081,https://kafka-1.kafka-headless.kafka.svc.cluster.local:8081
---
# Source: ottla/templates/connect.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-connect
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: connect
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8083
      targetPort: rest
      appProtocol: http
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: connect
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
  name: kafka-0-external
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: external
spec:
  type: LoadBalancer
  # Local avoids an extra hop and preserves client IPs. A shared domain can point to any node, so it needs Cluster.
  externalTrafficPolicy: Local
  ports:
    - name: tcp-external
      port: 9094
      targetPort: tcp-external
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
    statefulset.kubernetes.io/pod-name: kafka-0
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-broker-0-external
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: external
spec:
  type: LoadBalancer
  # Local avoids an extra hop and preserves client IPs. A shared domain can point to any node, so it needs Cluster.
  externalTrafficPolicy: Local
  ports:
    - name: tcp-external
      port: 9094
      targetPort: tcp-external
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
    statefulset.kubernetes.io/pod-name: kafka-broker-0
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kafka-broker-1-external
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: external
spec:
  type: LoadBalancer
  # Local avoids an extra hop and preserves client IPs. A shared domain can point to any node, so it needs Cluster.
  externalTrafficPolicy: Local
  ports:
    - name: tcp-external
      port: 9094
      targetPort: tcp-external
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/component: broker
    statefulset.kubernetes.io/pod-name: kafka-broker-1
---
# Source: ottla/templates/connect.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kafka-connect
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: connect
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: connect
  template:
    metadata:
      labels:
        app.kubernetes.io/component: connect
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: kafka
        kafka-client: "true"
      annotations:
        checksum/config: 01b32669aed1790bff2e9d73355beefb8d605e6d23cd02b4a29132daa57a8d26
        checksum/users: e4b4c3a1ea14372bed3f35cbad5b3700f0dbafa3502173f04c7c0806302b1c98
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 0
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: connect
          image: "example.org/connect:1"
          command:
            - /bin/sh
            - -ec
            - |
              file=/tmp/connect.properties
              say() { printf '%s=%s\n' "$1" "$(printf %s "$2" | sed 's/\\/&&/g')" >> $file; }
              say_all() { for prefix in "" producer. consumer. admin.; do say "$prefix$1" "$2"; done; }
              : > $file
              say rest.advertised.host.name "$POD_IP"
              say_all security.protocol SASL_SSL
              user='connect'
              password=$(printf '%s\n' "$PASSWORDS" | tr ';' , | cut -d, -f2)
              quoted=$(printf %s "$password" | sed 's/[\\"]/\\&/g')
              say_all sasl.mechanism PLAIN
              say_all sasl.jaas.config "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"$user\" password=\"$quoted\";"
              for side in key value; do
                say $side.converter.basic.auth.credentials.source USER_INFO
                say $side.converter.basic.auth.user.info "$user:$password"
              done
              trust() { say_all "$1" "$2"; for side in key value; do say "$side.converter.schema.registry.$1" "$2"; done; }
              if [ -f /etc/ottla/ca/kafka.truststore.jks ]; then
                trust ssl.truststore.location /etc/ottla/ca/kafka.truststore.jks
                if [ -n "$TRUSTSTORE_PASSWORD" ]; then trust ssl.truststore.password "$TRUSTSTORE_PASSWORD"; fi
              else
                trust ssl.truststore.type PEM
                trust ssl.truststore.location /etc/ottla/ca/ca.crt
              fi
              for plugins in /usr/share/confluent-hub-components /kafka/connect /opt/kafka/plugins /opt/bitnami/kafka/plugins; do
                if [ -d $plugins ]; then say plugin.path "${CONNECT_PLUGIN_PATH:-$plugins}"; fi
              done
              cat /etc/ottla/connect/connect.properties >> $file
              if [ $# -gt 0 ]; then exec "$@" $file; fi
              PATH=$PATH:/opt/kafka/bin:/kafka/bin:/opt/bitnami/kafka/bin
              for program in connect-distributed.sh connect-distributed; do
                if command -v $program > /dev/null; then exec $program $file; fi
              done
              echo "the image has no connect-distributed script; set kafkaConnect.command" >&2
              exit 1
            - sh
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: KAFKA_HEAP_OPTS
              value: -XX:MaxRAMPercentage=60
            - name: LOG_DIR
              value: /var/log/connect
            - name: PASSWORDS
              valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: client-passwords } }
          ports:
            - { name: rest, containerPort: 8083 }
          readinessProbe:
            httpGet: { path: /connectors, port: rest }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: config, mountPath: /etc/ottla/connect, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: logs, mountPath: /var/log/connect }
            - { name: ca, mountPath: /etc/ottla/ca, readOnly: true }
      volumes:
        - { name: config, configMap: { name: kafka-connect } }
        - { name: tmp, emptyDir: { medium: Memory } }
        - { name: logs, emptyDir: {} }
        # Only the CA: the brokers' private key is in the same Secret.
        - name: ca
          secret:
            secretName: kafka-crt
            optional: true
            items:
              - { key: ca.crt, path: ca.crt }
              - { key: kafka.truststore.jks, path: kafka.truststore.jks }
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
        checksum/config: 4725ed99c4834ef519a17c9800db933f193985d341d1225706841c5ba7163fec
        checksum/users: 1002d4db4db75e307f294a055011e8c60c7dfbb2d2c63a87bd0952b6222a7e9f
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
            - /bin/sh
            - -ec
            - |
              ordinal=${POD_NAME##*-}
              KAFKA_ADVERTISED_LISTENERS=$KAFKA_ADVERTISED_LISTENERS,LOCAL://localhost:$(( ordinal + 19092 ))
              case $ordinal in
              0) external=a.example.org:9094 ;;
              esac
              KAFKA_ADVERTISED_LISTENERS=$KAFKA_ADVERTISED_LISTENERS,EXTERNAL://$external
              exec "$@"
            - sh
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
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: OTTLA_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: kafka-cluster-secret, key: cluster-secret } }
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://$(POD_NAME).kafka-headless.kafka.svc.cluster.local:9092
            - name: KAFKA_CLIENT_USERS
              value: "admin,connect"
            - name: KAFKA_CLIENT_PASSWORDS
              valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: client-passwords } }
            - name: KAFKA_INTER_BROKER_USER
              value: "inter_broker_user"
            - name: KAFKA_INTER_BROKER_PASSWORD
              valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: inter-broker-password } }
          ports:
            - { name: tcp-client, containerPort: 9092 }
            - { name: tcp-controller, containerPort: 9093 }
            - { name: tcp-external, containerPort: 9094 }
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
                    if timeout 2 nslookup -type=a "$POD_NAME.kafka-headless.kafka.svc.cluster.local" 2>&1 | grep -q NXDOMAIN; then unnamed=$(( unnamed + 1 )); else unnamed=0; fi
                    sleep 1
                  done
                  sleep 3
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
            - { name: certificates, mountPath: /etc/kafka/secrets, readOnly: true }
      volumes:
        - name: config
          configMap:
            name: kafka
        # Scratch space for shells and tools run with kubectl exec.
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
        - name: certificates
          secret: { secretName: kafka-crt }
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
            storage: 8Gi
---
# Source: ottla/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka-broker
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  replicas: 2
  serviceName: kafka-headless
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
      ottla/pool: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: kafka
        app.kubernetes.io/name: kafka
        ottla/pool: broker
      annotations:
        checksum/config: 5be668364a743e92173f51876d3f3b38b16d2d4b43d9ace50bd5e26ddecfcfa3
        checksum/users: 1002d4db4db75e307f294a055011e8c60c7dfbb2d2c63a87bd0952b6222a7e9f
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
            - /bin/sh
            - -ec
            - |
              ordinal=${POD_NAME##*-}
              export KAFKA_NODE_ID=$(( ordinal + 100 ))
              KAFKA_ADVERTISED_LISTENERS=$KAFKA_ADVERTISED_LISTENERS,LOCAL://localhost:$(( ordinal + 19192 ))
              case $ordinal in
              0) external=b.example.org:9094 ;;
              1) external=c.example.org:9094 ;;
              esac
              KAFKA_ADVERTISED_LISTENERS=$KAFKA_ADVERTISED_LISTENERS,EXTERNAL://$external
              exec "$@"
            - sh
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
            - name: KAFKA_PROCESS_ROLES
              value: broker
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: OTTLA_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: kafka-cluster-secret, key: cluster-secret } }
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://$(POD_NAME).kafka-headless.kafka.svc.cluster.local:9092
            - name: KAFKA_CLIENT_USERS
              value: "admin,connect"
            - name: KAFKA_CLIENT_PASSWORDS
              valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: client-passwords } }
            - name: KAFKA_INTER_BROKER_USER
              value: "inter_broker_user"
            - name: KAFKA_INTER_BROKER_PASSWORD
              valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: inter-broker-password } }
          ports:
            - { name: tcp-client, containerPort: 9092 }
            - { name: tcp-controller, containerPort: 9093 }
            - { name: tcp-external, containerPort: 9094 }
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
                    if [ $calm -gt 10 ]; then exit 0; fi
                    if timeout 2 nslookup -type=a "$POD_NAME.kafka-headless.kafka.svc.cluster.local" 2>&1 | grep -q NXDOMAIN; then unnamed=$(( unnamed + 1 )); else unnamed=0; fi
                    sleep 1
                  done
                  sleep 3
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
            - { name: certificates, mountPath: /etc/kafka/secrets, readOnly: true }
      volumes:
        - name: config
          configMap:
            name: kafka-broker
        # Scratch space for shells and tools run with kubectl exec.
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
        - name: certificates
          secret: { secretName: kafka-crt }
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
          ottla/pool: broker
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 8Gi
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
        - name: PASSWORDS
          valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: client-passwords } }
      # ottla doctor checks each step from the bootstrap address to producing and consuming a record. The wait comes
      # first because a NetworkPolicy can take a moment to admit a new pod.
      command:
        - /bin/sh
        - -ec
        - |
          say() { printf '%s=%s\n' "$1" "$(printf %s "$2" | sed 's/\\/&&/g')" >> /tmp/client.properties; }
          say security.protocol SASL_SSL
          say sasl.mechanism PLAIN
          say sasl.username 'admin'
          say sasl.password "${PASSWORDS%%[,;]*}"
          cd /etc/kafka/secrets
          if [ -f kafka.truststore.jks ]; then
            say ssl.truststore.location "$PWD/kafka.truststore.jks"
            say ssl.truststore.password "$KAFKA_SSL_TRUSTSTORE_PASSWORD"
          else
            say ssl.ca.location "$PWD/ca.crt"
          fi
          export OTTLA_CLIENT_CONFIG=/tmp/client.properties
          ottla cub kafka-ready -b "$OTTLA_BOOTSTRAP_SERVER" 1 20 >/dev/null 2>&1 || true
          exec ottla doctor
      volumeMounts:
        - { name: tmp, mountPath: /tmp }
        - { name: certificates, mountPath: /etc/kafka/secrets, readOnly: true }
      resources:
        requests: { cpu: 50m, memory: 32Mi }
        limits: { memory: 64Mi }
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
  volumes:
    - { name: tmp, emptyDir: {} }
    - name: certificates
      secret: { secretName: kafka-crt }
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
            - name: PASSWORD
              valueFrom: { secretKeyRef: { name: kafka-user-passwords, key: inter-broker-password, optional: true } }
          command:
            - /bin/sh
            - -ec
            - |
              say() { printf '%s=%s\n' "$1" "$(printf %s "$2" | sed 's/\\/&&/g')" >> /tmp/client.properties; }
              say security.protocol SASL_SSL
              say sasl.mechanism PLAIN
              say sasl.username 'inter_broker_user'
              say sasl.password "$PASSWORD"
              cd /etc/kafka/secrets
              if [ -f kafka.truststore.jks ]; then
                say ssl.truststore.location "$PWD/kafka.truststore.jks"
                say ssl.truststore.password "$KAFKA_SSL_TRUSTSTORE_PASSWORD"
              else
                say ssl.ca.location "$PWD/ca.crt"
              fi
              export OTTLA_CLIENT_CONFIG=/tmp/client.properties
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
              find_surplus kafka-broker 2 100
              if [ -z "$ids" ]; then echo "no pods to drain"; exit 0; fi
              ids=$(printf '%s\n' $ids | sort -nu | paste -sd, -)
              if ottla cluster remove "$ids" --if-present; then exit 0; fi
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
            - { name: certificates, mountPath: /etc/kafka/secrets, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: certificates
          secret: { secretName: kafka-crt, optional: true }
