# Scales two Deployments by their groups' lag, from the metrics that the chart's ServiceMonitor collects. Change the names, the
# Prometheus address, and the namespace of the brokers. Each threshold is the lag per pod.
#
# The lag is absent while a coordinator is down. With ignoreNullValues "false", KEDA then keeps the pods instead of reading 0.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: billing
spec:
  scaleTargetRef: { name: billing }
  # A group has no lag before its first commit. More consumers than partitions would be idle.
  minReplicaCount: 1
  maxReplicaCount: 6
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus-operated.monitoring:9090
        # After a failover, the old and the new coordinator both have a series for a while.
        query: sum(max by (partition) (kafka_consumergroup_lag{namespace="kafka",consumergroup="billing",topic="orders"} >= 0))
        threshold: "100"
        ignoreNullValues: "false"
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: workers
spec:
  scaleTargetRef: { name: workers }
  # A share group can use more consumers than partitions. Its lag includes the records in flight.
  minReplicaCount: 1
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus-operated.monitoring:9090
        query: max(ottla_share_group_lag{namespace="kafka",group="workers",topic="jobs"})
        threshold: "10"
        ignoreNullValues: "false"
