# A Dapr pub/sub component for the Ottla release "kafka" in the namespace "kafka".
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: pubsub
spec:
  type: pubsub.kafka
  version: v1
  metadata:
    - name: brokers
      value: kafka.kafka.svc.cluster.local:9092
    # Required by Dapr.
    - name: authType
      value: none
    # A new subscriber also receives earlier events. Its consumer group is its app-id, unless you set consumerGroup.
    - name: initialOffset
      value: oldest
