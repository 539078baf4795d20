# promtool tests. Each alert must be inactive while healthy, fire once its condition has held long enough, and resolve.
# The input series are healthy for 30 minutes, unhealthy for 30 minutes, then healthy for an hour.
rule_files:
  - rules.yaml
evaluation_interval: 1m
tests:
  - name: KafkaDown
    interval: 1m
    input_series:
      - series: 'kafka_server_kafkaserver_brokerstate{instance="a"}'
        values: '3x29 _x30 3x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaDown
        exp_alerts: []
      # pending
      - eval_time: 31m
        alertname: KafkaDown
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaDown
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'Prometheus cannot scrape any broker. Check the broker log; if the broker is running, check ottla.http.listener.'
      # resolved
      - eval_time: 110m
        alertname: KafkaDown
        exp_alerts: []
  - name: KafkaBrokersMissing
    interval: 1m
    input_series:
      - series: 'kafka_brokers{instance="a"}'
        values: '3x29 2x29 3x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaBrokersMissing
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaBrokersMissing
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaBrokersMissing
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'The cluster has fewer brokers than it had during the last 24 hours.'
      # resolved
      - eval_time: 110m
        alertname: KafkaBrokersMissing
        exp_alerts: []
  - name: KafkaBrokerDown
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_leadercount{instance="a"}'
        values: '4x29 0x29 4x59'
      - series: 'kafka_controller_kafkacontroller_globalpartitioncount{instance="a"}'
        values: '4x29 4x29 4x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaBrokerDown
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaBrokerDown
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaBrokerDown
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: 'The broker leads no partitions, although the cluster has partitions.'
      # resolved
      - eval_time: 110m
        alertname: KafkaBrokerDown
        exp_alerts: []
  - name: KafkaNotOneController
    interval: 1m
    input_series:
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="a"}'
        values: '1x29 0x29 1x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaNotOneController
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaNotOneController
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaNotOneController
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'The cluster does not have exactly one active controller. Topics cannot be created or changed.'
      # resolved
      - eval_time: 110m
        alertname: KafkaNotOneController
        exp_alerts: []
  - name: KafkaQuorumLost
    interval: 1m
    input_series:
      - series: 'kafka_server_raftmetrics_current_leader{instance="a"}'
        values: '2x29 -1x29 1x59'
      - series: 'kafka_server_raftmetrics_current_leader{instance="b"}'
        values: '2x29 _x30 1x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaQuorumLost
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: KafkaQuorumLost
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaQuorumLost
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'The metadata quorum is lost: a majority of the nodes is down or unreachable, so failover is not possible. Start the missing nodes.'
      # resolved
      - eval_time: 110m
        alertname: KafkaQuorumLost
        exp_alerts: []
  - name: KafkaBrokerFenced
    interval: 1m
    input_series:
      - series: 'kafka_controller_kafkacontroller_fencedbrokercount{instance="a"}'
        values: '0x29 1x29 0x59'
      - series: 'kafka_controller_kafkacontroller_fencedbrokercount{instance="b"}'
        values: '0x29 0x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaBrokerFenced
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaBrokerFenced
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaBrokerFenced
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 'A broker is fenced and is not serving clients. Run ottla cluster to see which broker and for how long.'
      # resolved
      - eval_time: 110m
        alertname: KafkaBrokerFenced
        exp_alerts: []
  - name: KafkaOfflinePartitions
    interval: 1m
    input_series:
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="a"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaOfflinePartitions
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaOfflinePartitions
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaOfflinePartitions
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'Partitions are offline and cannot be read or written. Run ottla doctor to list them and the brokers to start. For a corrupt log, the broker logs the file to restore.'
      # resolved
      - eval_time: 110m
        alertname: KafkaOfflinePartitions
        exp_alerts: []
  - name: KafkaProducersLackReplicas
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_underminisrpartitioncount{instance="a"}'
        values: '0x29 2x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaProducersLackReplicas
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: KafkaProducersLackReplicas
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaProducersLackReplicas
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: 'Partitions are below min.insync.replicas and reject writes with acks=all. Run ottla doctor to see which broker to start.'
      # resolved
      - eval_time: 110m
        alertname: KafkaProducersLackReplicas
        exp_alerts: []
  - name: KafkaUnderReplicatedPartitions
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{instance="a"}'
        values: '0x29 2x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts: []
      # pending
      - eval_time: 39m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'Partitions are under-replicated, and another failure may make them unavailable. Run ottla doctor to see which broker is down or lagging.'
      # resolved
      - eval_time: 110m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts: []
  - name: KafkaISRShrink
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_isrshrinks_total{instance="a"}'
        values: '0x29 0+1x29 29x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaISRShrink
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaISRShrink
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaISRShrink
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'Replicas are dropping out of the ISR. Check for a slow broker, disk or network.'
      # resolved
      - eval_time: 110m
        alertname: KafkaISRShrink
        exp_alerts: []
  - name: KafkaLeaderElectionRateHigh
    interval: 1m
    input_series:
      - series: 'kafka_controller_controllerstats_leaderelectionrateandtimems_count{instance="a"}'
        values: '0x29 0+30x29 870x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'Leader elections are frequent. Check for a broker that keeps restarting or losing its connection.'
      # resolved
      - eval_time: 110m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts: []
  - name: KafkaConsumerLagHigh
    interval: 1m
    input_series:
      - series: 'kafka_consumergroup_lag{consumergroup="g",topic="t",partition="0"}'
        values: '3x29 5000x29 3x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaConsumerLagHigh
        exp_alerts: []
      # pending
      - eval_time: 39m
        alertname: KafkaConsumerLagHigh
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaConsumerLagHigh
        exp_alerts:
          - exp_labels: { severity: warning, consumergroup: g, topic: t, partition: '0' }
            exp_annotations:
              summary: 'Consumer lag exceeds 1,000 records on a partition.'
      # resolved
      - eval_time: 110m
        alertname: KafkaConsumerLagHigh
        exp_alerts: []
  - name: KafkaConsumerLagOld
    interval: 1m
    input_series:
      - series: 'kafka_consumergroup_lag_seconds{consumergroup="g",topic="t",partition="0"}'
        values: '0x29 900x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaConsumerLagOld
        exp_alerts: []
      # pending
      - eval_time: 39m
        alertname: KafkaConsumerLagOld
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaConsumerLagOld
        exp_alerts:
          - exp_labels: { severity: warning, consumergroup: g, topic: t, partition: '0' }
            exp_annotations:
              summary: 'Consumer lag exceeds five minutes on a partition.'
      # resolved
      - eval_time: 110m
        alertname: KafkaConsumerLagOld
        exp_alerts: []
  - name: OttlaShareGroupStalled
    interval: 1m
    input_series:
      - series: 'ottla_share_group_stalled_seconds{group="g"}'
        values: '0x29 0+60x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaShareGroupStalled
        exp_alerts: []
      # pending
      - eval_time: 36m
        alertname: OttlaShareGroupStalled
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaShareGroupStalled
        exp_alerts:
          - exp_labels: { severity: warning, group: g }
            exp_annotations:
              summary: 'A share group has finished no record of a partition with lag for five minutes. Run ottla doctor.'
      # resolved
      - eval_time: 110m
        alertname: OttlaShareGroupStalled
        exp_alerts: []
  - name: KafkaProducerLatencyHigh
    interval: 1m
    input_series:
      - series: 'kafka_producer_request_latency_avg{client_id="p"}'
        values: '4x29 2500x29 4x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaProducerLatencyHigh
        exp_alerts: []
      # pending
      - eval_time: 34m
        alertname: KafkaProducerLatencyHigh
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaProducerLatencyHigh
        exp_alerts:
          - exp_labels: { severity: warning, client_id: p }
            exp_annotations:
              summary: 'The mean produce latency of a client ID exceeds one second.'
      # resolved
      - eval_time: 110m
        alertname: KafkaProducerLatencyHigh
        exp_alerts: []
  - name: KafkaDiskUsageHigh
    interval: 1m
    input_series:
      - series: 'ottla_log_dir_used_bytes{dir="/d"}'
        values: '50x29 85x29 50x59'
      - series: 'ottla_log_dir_total_bytes{dir="/d"}'
        values: '100x29 100x29 100x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaDiskUsageHigh
        exp_alerts: []
      # pending
      - eval_time: 39m
        alertname: KafkaDiskUsageHigh
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaDiskUsageHigh
        exp_alerts:
          - exp_labels: { severity: warning, dir: /d }
            exp_annotations:
              summary: 'The data volume is more than 80% full. Expand it, or lower retention.ms, retention.bytes or ottla.log.retention.total.bytes.'
      # resolved
      - eval_time: 110m
        alertname: KafkaDiskUsageHigh
        exp_alerts: []
  - name: KafkaVolumeUsageHigh
    interval: 1m
    input_series:
      - series: 'kubelet_volume_stats_used_bytes{persistentvolumeclaim="data-kafka-0"}'
        values: '50x29 90x29 50x59'
      - series: 'kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="data-kafka-0"}'
        values: '100x29 100x29 100x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: KafkaVolumeUsageHigh
        exp_alerts: []
      # pending
      - eval_time: 39m
        alertname: KafkaVolumeUsageHigh
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: KafkaVolumeUsageHigh
        exp_alerts:
          - exp_labels: { severity: warning, persistentvolumeclaim: data-kafka-0 }
            exp_annotations:
              summary: 'A persistent volume is more than 85% full.'
      # resolved
      - eval_time: 110m
        alertname: KafkaVolumeUsageHigh
        exp_alerts: []
  - name: OttlaProducersRefused
    interval: 1m
    input_series:
      - series: 'ottla_log_dir_nearly_full{dir="/d"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaProducersRefused
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: OttlaProducersRefused
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaProducersRefused
        exp_alerts:
          - exp_labels: { severity: critical, dir: /d }
            exp_annotations:
              summary: 'The disk is nearly full, and the broker is rejecting produce requests. Free up space or expand the volume.'
      # resolved
      - eval_time: 110m
        alertname: OttlaProducersRefused
        exp_alerts: []
  - name: OttlaLogDirOffline
    interval: 1m
    input_series:
      - series: 'ottla_log_dir_offline{dir="/d"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaLogDirOffline
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: OttlaLogDirOffline
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaLogDirOffline
        exp_alerts:
          - exp_labels: { severity: critical, dir: /d }
            exp_annotations:
              summary: 'The log directory is offline after a disk error and rejects writes. Check the disk and restart the broker.'
      # resolved
      - eval_time: 110m
        alertname: OttlaLogDirOffline
        exp_alerts: []
  - name: OttlaDiskStalled
    interval: 1m
    input_series:
      - series: 'ottla_log_dir_stalled{dir="/d"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaDiskStalled
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: OttlaDiskStalled
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaDiskStalled
        exp_alerts:
          - exp_labels: { severity: critical, dir: /d }
            exp_annotations:
              summary: 'The disk is not responding. The broker is not ready and, in a cluster, has given up its leaderships. Check the disk; the broker resumes automatically.'
      # resolved
      - eval_time: 110m
        alertname: OttlaDiskStalled
        exp_alerts: []
  - name: OttlaCorruptionFound
    interval: 1m
    input_series:
      - series: 'ottla_scrub_corruptions_total{instance="a"}'
        values: '0x29 1x89'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaCorruptionFound
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: OttlaCorruptionFound
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaCorruptionFound
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'The broker found corrupt records in the last hour and logged the file name. Replicated partitions are repaired from another replica. Check the disk.'
      # resolved
      - eval_time: 110m
        alertname: OttlaCorruptionFound
        exp_alerts: []
  - name: OttlaCorruptionNotRepaired
    interval: 1m
    input_series:
      - series: 'ottla_partitions_corrupt{instance="a"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaCorruptionNotRepaired
        exp_alerts: []
      # pending
      - eval_time: 30m
        alertname: OttlaCorruptionNotRepaired
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaCorruptionNotRepaired
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: 'Corrupt records are unreadable and have not been repaired from another replica. Start the missing replicas, or restore the file named in the broker log.'
      # resolved
      - eval_time: 110m
        alertname: OttlaCorruptionNotRepaired
        exp_alerts: []
  - name: OttlaCertificateExpires
    interval: 1m
    input_series:
      - series: 'ottla_certificate_expiry_seconds{listener="SSL",subject="CN=a"}'
        values: '7776000x29 1000000x29 7776000x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaCertificateExpires
        exp_alerts: []
      # pending
      - eval_time: 33m
        alertname: OttlaCertificateExpires
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, listener: SSL, subject: CN=a }
            exp_annotations:
              summary: 'A listener certificate expires within two weeks. Replace the file before clients reject it; the broker reloads it without a restart.'
      # resolved
      - eval_time: 110m
        alertname: OttlaCertificateExpires
        exp_alerts: []
