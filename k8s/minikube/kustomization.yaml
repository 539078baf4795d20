# Apply with `kubectl apply -k k8s/minikube`, or use as a base: resources: [.../k8s/minikube]
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kafka
resources:
  - namespace.yaml
  - kafka.yaml
