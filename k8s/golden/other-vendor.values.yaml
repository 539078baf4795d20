# helm: kafka --namespace kafka
# Values from another vendor's chart. Each error names the replacement.
statefulset: { replicas: 3 }
storage: { persistentVolume: { size: 20Gi } }
tls: { enabled: true }
auth: { sasl: { enabled: true } }
external: { type: NodePort }
monitoring: { enabled: true }
console: { enabled: true }
