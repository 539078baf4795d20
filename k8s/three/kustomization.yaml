# Apply with `kubectl apply -k k8s/three`, or use as a base: resources: [.../k8s/three]
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kafka
resources:
  - namespace.yaml
  - kafka.yaml
