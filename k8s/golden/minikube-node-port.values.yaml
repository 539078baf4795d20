# helm: kafka --namespace kafka
# A small minikube with typical limits. Clients on the host connect through the node's address.
resources:
  requests: { cpu: 100m, memory: 256Mi }
  limits: { cpu: 250m, memory: 512Mi }
externalAccess:
  enabled: true
  service:
    type: NodePort
    nodePorts: [30092]
persistence:
  enabled: false
