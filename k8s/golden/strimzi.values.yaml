# helm: my-cluster --namespace kafka
# Strimzi's usual cluster: a plain and a TLS listener, racks, and the reconciler for resources in another namespace.
replicaCount: 3
listeners:
  extraListeners: [{ name: tls, containerPort: 9095, servicePort: 9093, protocol: SSL }]
tls: { existingSecret: kafka-tls }
clusterSecret: { existingSecret: kafka-nodes }
rack: { enabled: true }
reconciler: { enabled: true, watchedNamespace: apps, allowedSuperUsers: [CN=admin] }
