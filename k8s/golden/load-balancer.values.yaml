# helm: kafka-prod --namespace kafka
# A managed cluster with a load balancer, block storage and restricted in-cluster access.
externalAccess:
  enabled: true
  service:
    type: LoadBalancer
    loadBalancerNames: [kafka.example.org]
    loadBalancerSourceRanges: [203.0.113.0/24]
    annotations: { service.beta.kubernetes.io/do-loadbalancer-name: kafka }
global:
  imageRegistry: registry.example.org
  imagePullSecrets: [registry]
  storageClass: do-block-storage
image:
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  pullSecrets: [{ name: other }]
networkPolicy:
  allowExternal: false
  allowExternalEgress: false
  extraIngress: [{ ports: [{ port: 9092 }], from: [{ namespaceSelector: {} }] }]
  extraEgress: [{ ports: [{ port: 443 }] }]
