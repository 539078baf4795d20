---
# Source: ottla/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: my-cluster
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: my-cluster
      app.kubernetes.io/component: broker
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: tcp-client
        - port: tcp-9095
        - port: registry
    # Brokers only: without node authentication, any host that reaches this port can join the cluster.
    - ports:
        - port: tcp-controller
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kafka
              app.kubernetes.io/instance: my-cluster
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
  name: my-cluster
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: my-cluster
      app.kubernetes.io/component: broker
---
# Source: ottla/templates/reconciler.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: my-cluster-reconciler
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: reconciler
---
# Source: ottla/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: my-cluster
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
automountServiceAccountToken: false
---
# Source: ottla/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: my-cluster
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
data:
  server.properties: |
    listeners=CLIENT://:9092,LOCAL://127.0.0.1:19092,TLS://:9095
    listener.security.protocol.map=CLIENT:PLAINTEXT,EXTERNAL:PLAINTEXT,LOCAL:PLAINTEXT,TLS:SSL
    ssl.endpoint.identification.algorithm=https
    listener.name.tls.ssl.client.auth=required
    listener.name.tls.ssl.truststore.location=/etc/ottla-trust
    log.dirs=/var/lib/kafka/data
    ottla.http.listener=:8080
    ottla.registry.listener=:8081
---
# Source: ottla/templates/crds.yaml
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkatopics.kafka.strimzi.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
spec:
  group: kafka.strimzi.io
  scope: Namespaced
  names: { kind: KafkaTopic, plural: kafkatopics, singular: kafkatopic, shortNames: [kt], categories: [strimzi] }
  versions:
    - name: v1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns: &columns
        - { name: Cluster, type: string, jsonPath: '.metadata.labels.strimzi\.io/cluster' }
        - { name: Partitions, type: integer, jsonPath: .spec.partitions }
        - { name: Replication factor, type: integer, jsonPath: .spec.replicas }
        - { name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status' }
      schema: &schema
        openAPIV3Schema:
          type: object
          properties:
            # The reconciler checks the spec, and reports a misspelt key that the API server could drop.
            spec:
              description: The topicName, partitions, replicas and config of a topic.
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              description: The conditions, observedGeneration, topicName and topicId.
              type: object
              x-kubernetes-preserve-unknown-fields: true
    - { name: v1beta2, served: true, storage: false, subresources: { status: {} }, additionalPrinterColumns: *columns, schema: *schema }
---
# Source: ottla/templates/crds.yaml
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkausers.kafka.strimzi.io
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
spec:
  group: kafka.strimzi.io
  scope: Namespaced
  names: { kind: KafkaUser, plural: kafkausers, singular: kafkauser, shortNames: [ku], categories: [strimzi] }
  versions:
    - name: v1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns: &columns
        - { name: Cluster, type: string, jsonPath: '.metadata.labels.strimzi\.io/cluster' }
        - { name: Authentication, type: string, jsonPath: .spec.authentication.type }
        - { name: Authorization, type: string, jsonPath: .spec.authorization.type }
        - { name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status' }
      schema: &schema
        openAPIV3Schema:
          type: object
          properties:
            # The reconciler checks the spec, and reports a misspelt key that the API server could drop.
            spec:
              description: The authentication, authorization, quotas and template of a user.
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              description: The conditions, observedGeneration, username and secret.
              type: object
              x-kubernetes-preserve-unknown-fields: true
    - { name: v1beta2, served: true, storage: false, subresources: { status: {} }, additionalPrinterColumns: *columns, schema: *schema }
---
# Source: ottla/templates/rack.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "ottla-rack.kafka.my-cluster"
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [get] }
---
# Source: ottla/templates/reconciler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "ottla-reconciler.kafka.my-cluster"
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
rules:
  - { apiGroups: [""], resources: [namespaces], resourceNames: ["apps"], verbs: [get] }
---
# Source: ottla/templates/rack.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: "ottla-rack.kafka.my-cluster"
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "ottla-rack.kafka.my-cluster" }
subjects:
  - { kind: ServiceAccount, name: my-cluster, namespace: kafka }
---
# Source: ottla/templates/reconciler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: "ottla-reconciler.kafka.my-cluster"
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "ottla-reconciler.kafka.my-cluster" }
subjects:
  - { kind: ServiceAccount, name: my-cluster-reconciler, namespace: kafka }
---
# Source: ottla/templates/reconciler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: my-cluster-reconciler
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: reconciler
rules:
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [my-cluster-clients-ca, my-cluster-clients-ca-cert], verbs: [get] }
  - { apiGroups: [""], resources: [configmaps], verbs: [create] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [my-cluster-reconciled-users-apps], verbs: [get, patch] }
---
# Source: ottla/templates/reconciler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: my-cluster-reconciler-kafka
  namespace: apps
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: reconciler
rules:
  - { apiGroups: [kafka.strimzi.io], resources: [kafkatopics], verbs: [list, watch, patch] }
  - { apiGroups: [kafka.strimzi.io], resources: [kafkausers], verbs: [get, list, watch] }
  - { apiGroups: [kafka.strimzi.io], resources: [kafkatopics/status, kafkausers/status], verbs: [patch] }
  - { apiGroups: [""], resources: [secrets], verbs: [get, create, patch, delete] }
---
# Source: ottla/templates/reconciler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: my-cluster-reconciler
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: reconciler
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: my-cluster-reconciler }
subjects:
  - { kind: ServiceAccount, name: my-cluster-reconciler, namespace: kafka }
---
# Source: ottla/templates/reconciler.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: my-cluster-reconciler-kafka
  namespace: apps
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: reconciler
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: my-cluster-reconciler-kafka }
subjects:
  - { kind: ServiceAccount, name: my-cluster-reconciler, namespace: kafka }
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: my-cluster
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
    - { name: tcp-9095, port: 9093, targetPort: tcp-9095, appProtocol: tcp }
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: my-cluster-kafka-bootstrap
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
    - { name: tcp-9095, port: 9093, targetPort: tcp-9095, appProtocol: tcp }
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
# Provides the advertised broker names. They resolve before a pod is ready, so that peers and tools can reach it.
apiVersion: v1
kind: Service
metadata:
  name: my-cluster-headless
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
    - { name: tcp-9095, port: 9095, targetPort: tcp-9095, appProtocol: tcp }
    - name: tcp-controller
      port: 9093
      targetPort: tcp-controller
      appProtocol: tcp
  selector:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: my-cluster-metrics
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: my-cluster-schema-registry
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/component: broker
---
# Source: ottla/templates/reconciler.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: my-cluster-reconciler
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: reconciler
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels:
      app.kubernetes.io/component: reconciler
      app.kubernetes.io/instance: my-cluster
      app.kubernetes.io/name: kafka
  template:
    metadata:
      labels:
        app.kubernetes.io/component: reconciler
        app.kubernetes.io/instance: my-cluster
        app.kubernetes.io/name: kafka
        my-cluster-client: "true"
      annotations:
        checksum/users: 78a6b5d5385c0bc3cb2858f062799adbe40f9ae54bf2f3e7e713a92c31d051ae
    spec:
      serviceAccountName: my-cluster-reconciler
      enableServiceLinks: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 0
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: reconciler
          image: "ottla:0.1.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: OTTLA_BOOTSTRAP_SERVER
              value: my-cluster:9092
          command:
            - /bin/sh
            - -ec
            - |
              exec ottla kubernetes reconcile "$@"
            - sh
          args:
            - my-cluster
            - --interval-seconds=120
            - --namespace=apps
            - --issue-certificates
            - --reserved-secret=my-cluster-user-passwords
            - --reserved-secret=kafka-tls
            - --reserved-secret=my-cluster-tls-passwords
            - --reserved-secret=my-cluster-cluster-secret
            - --reserved-secret=kafka-nodes
            - --allowed-super-user=CN=admin
          resources:
            limits:
              memory: 32Mi
            requests:
              cpu: 10m
              memory: 16Mi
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
          secret: { secretName: kafka-tls }
---
# Source: ottla/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: my-cluster
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: ottla-0.1.0
    app.kubernetes.io/component: broker
spec:
  replicas: 3
  serviceName: my-cluster-headless
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
      app.kubernetes.io/instance: my-cluster
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: my-cluster
        app.kubernetes.io/name: kafka
        ottla/pool: controller
      annotations:
        checksum/config: ed672a1bf41ee57dc4b9e4fb4868b4628bf44aaf19e0384a1fad34c46d6ec2c5
    spec:
      serviceAccountName: my-cluster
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
                  app.kubernetes.io/instance: my-cluster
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
      initContainers:
        - name: rack
          image: "ottla:0.1.0"
          imagePullPolicy: IfNotPresent
          command: [/bin/sh, -ec, 'ottla kubernetes node-label "$NODE_NAME" "$LABEL" --service-account /account > /rack/name']
          env:
            - { name: LABEL, value: "topology.kubernetes.io/zone" }
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
          terminationMessagePolicy: FallbackToLogsOnError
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
            - { name: rack, mountPath: /rack }
            - { name: rack-account, mountPath: /account, readOnly: true }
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
              exec "$@"
            - sh
            - ottla
            - broker
            - --config
            - /etc/ottla/server.properties
          env:
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: 1@my-cluster-0.my-cluster-headless.kafka.svc.cluster.local:9093,2@my-cluster-1.my-cluster-headless.kafka.svc.cluster.local:9093,3@my-cluster-2.my-cluster-headless.kafka.svc.cluster.local:9093
            - name: KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE
              value: "true"
            - name: OTTLA_REJOIN_AFTER_REMOVAL
              value: "true"
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: OTTLA_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: kafka-nodes, key: cluster-secret } }
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://$(POD_NAME).my-cluster-headless.kafka.svc.cluster.local:9092,TLS://$(POD_NAME).my-cluster-headless.kafka.svc.cluster.local:9095
            - { name: KAFKA_CFG_BROKER_RACK_FILE, value: /etc/ottla-rack/name }
          ports:
            - { name: tcp-client, containerPort: 9092 }
            - { name: tcp-9095, containerPort: 9095 }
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
                    if timeout 2 nslookup -type=a "$POD_NAME.my-cluster-headless.kafka.svc.cluster.local" 2>&1 | grep -q NXDOMAIN; then unnamed=$(( unnamed + 1 )); else unnamed=0; fi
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
            - { name: trust, mountPath: /etc/ottla-trust, readOnly: true }
            - { name: rack, mountPath: /etc/ottla-rack, readOnly: true }
      volumes:
        - name: config
          configMap:
            name: my-cluster
        # Scratch space for shells and tools run with kubectl exec.
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
        - name: certificates
          secret: { secretName: kafka-tls }
        # The reconciler creates the clients CA, and the broker loads it when it appears.
        - name: trust
          projected:
            sources:
              - secret: { name: kafka-tls, items: [{ key: ca.crt, path: ca.crt }] }
              - secret: { name: my-cluster-clients-ca-cert, items: [{ key: ca.crt, path: clients-ca.crt }], optional: true }
        - { name: rack, emptyDir: {} }
        - name: rack-account
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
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
          app.kubernetes.io/instance: my-cluster
          app.kubernetes.io/name: kafka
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
  name: my-cluster-scale-down
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
      app.kubernetes.io/instance: my-cluster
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
              app.kubernetes.io/instance: my-cluster
              app.kubernetes.io/component: broker
---
# Source: ottla/templates/tests/doctor.yaml
# helm test: checks the release as a client would. The pod is kept until the next test, so that --logs can read it.
apiVersion: v1
kind: Pod
metadata:
  name: my-cluster-test
  namespace: kafka
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: my-cluster
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kafka
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: ottla-0.1.0
    my-cluster-client: "true"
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
          value: my-cluster:9092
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
  name: my-cluster-scale-down
  namespace: kafka
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/instance: my-cluster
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
        app.kubernetes.io/instance: my-cluster
        app.kubernetes.io/name: kafka
        my-cluster-client: "true"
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
              value: my-cluster-0.my-cluster-headless.kafka.svc.cluster.local:9092,my-cluster:9092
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
                for ordinal in $(echo "$members" | sed -n "s/.*\"host\": *\"$1-\([0-9]*\)[.]my-cluster-headless[.].*/\1/p"); do
                  if [ "$ordinal" -ge "$2" ]; then ids="$ids $(( ordinal + $3 ))"; fi
                done
                ordinal=$2
                while resolves "$1-$ordinal.my-cluster-headless.kafka.svc.cluster.local"; do
                  ids="$ids $(( ordinal + $3 ))"
                  ordinal=$(( ordinal + 1 ))
                done
              }
              members=$(timeout 20 ottla cluster describe -o json) || true
              ids=
              find_surplus my-cluster 3 1
              find_surplus my-cluster-broker 0 100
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
          secret: { secretName: kafka-tls, optional: true }
