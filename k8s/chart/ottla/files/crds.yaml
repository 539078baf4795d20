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
