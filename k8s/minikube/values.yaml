# Overrides for minikube: a small volume, and an image loaded with `minikube image load`.
image:
  pullPolicy: Never
persistence:
  size: 2Gi
# minikube's default network does not enforce NetworkPolicies.
networkPolicy:
  enabled: false
