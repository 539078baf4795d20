# An example application that prints the events of the topic "orders". It is a shell script behind nc, so it needs only
# the broker's image. Publish through its Dapr sidecar, as shown in docs/kubernetes.md.
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata:
  name: orders
spec:
  pubsubname: pubsub
  topic: orders
  routes:
    default: /orders
scopes: [orders]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders
  labels:
    app.kubernetes.io/name: orders
data:
  # Reads one HTTP request from stdin, writes the response to stdout, and logs the event body.
  handle: |
    #!/bin/sh
    read -r method path _
    length=0
    while read -r name value && [ "$name" != "$(printf '\r')" ] && [ -n "$name" ]; do
      case $name in
      [Cc]ontent-[Ll][Ee][Nn][Gg][Tt][Hh]:) length=$(printf %s "$value" | tr -dc 0-9) ;;
      esac
    done
    status='404 Not Found'
    if [ "$method $path" = "POST /orders" ]; then
      head -c "$length" >>"$LOG"
      echo >>"$LOG"
      status='200 OK'
    fi
    printf 'HTTP/1.1 %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$status"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  labels:
    app.kubernetes.io/name: orders
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: orders
  template:
    metadata:
      labels:
        app.kubernetes.io/name: orders
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: orders
        dapr.io/app-port: "8000"
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: orders
          image: ottla:0.1.0
          imagePullPolicy: IfNotPresent
          # nc connects the handler's stdin, stdout and stderr to the socket, so the handler logs to the stderr of PID 1.
          command: [nc, -ll, -p, "8000", -e, /bin/sh, /app/handle]
          env:
            - { name: LOG, value: /proc/1/fd/2 }
          ports:
            - { name: http, containerPort: 8000 }
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 32Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: app, mountPath: /app, readOnly: true }
      volumes:
        - name: app
          configMap: { name: orders }
