# Generated from ../chart/ottla and values.yaml by `UPDATE=1 k8s/run`. Do not edit.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/component: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: kafka
      app.kubernetes.io/component: broker
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/component: broker
data:
  server.properties: |
    listeners=CLIENT://:9092,LOCAL://127.0.0.1:19092
    listener.security.protocol.map=CLIENT:PLAINTEXT,EXTERNAL:PLAINTEXT,LOCAL:PLAINTEXT
    log.dirs=/var/lib/kafka/data
    ottla.http.listener=:8080
    ottla.registry.listener=:8081
---
apiVersion: v1
kind: Service
metadata:
  name: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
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
apiVersion: v1
kind: Service
metadata:
  name: kafka-kafka-bootstrap
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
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
# Provides the advertised broker names. They resolve before a pod is ready, so that peers and tools can reach it.
apiVersion: v1
kind: Service
metadata:
  name: kafka-headless
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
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
apiVersion: v1
kind: Service
metadata:
  name: kafka-metrics
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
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
apiVersion: v1
kind: Service
metadata:
  name: kafka-schema-registry
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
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
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: kafka
    app.kubernetes.io/version: "0.1.0"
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
        checksum/config: 8d1adc420aee11467a864e72d1fdee5feef68aaee3c050d78d546db9bd475f6f
    spec:
      serviceAccountName: kafka
      automountServiceAccountToken: false
      # Otherwise a Service named kafka injects variables such as KAFKA_PORT=tcp://... into the environment.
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
          imagePullPolicy: Never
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
            storage: 2Gi
