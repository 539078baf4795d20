# Each alert: silent while all is well, firing when it is ill for long enough, silent again afterwards.
# Half an hour well, half an hour ill, an hour well.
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
      # well
      - eval_time: 25m
        alertname: KafkaDown
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 31m
        alertname: KafkaDown
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaDown
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'No broker answers Prometheus. Look at its log; if it runs, at ottla.http.listener.'
      # well again
      - eval_time: 110m
        alertname: KafkaDown
        exp_alerts: []
  - name: KafkaBrokersMissing
    interval: 1m
    input_series:
      - series: 'kafka_brokers{instance="a"}'
        values: '3x29 2x29 3x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaBrokersMissing
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaBrokersMissing
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaBrokersMissing
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'There are fewer brokers than there were within a day.'
      # well again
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
      # well
      - eval_time: 25m
        alertname: KafkaBrokerDown
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaBrokerDown
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaBrokerDown
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: 'The broker leads no partition, though there are some.'
      # well again
      - eval_time: 110m
        alertname: KafkaBrokerDown
        exp_alerts: []
  - name: KafkaNotOneController
    interval: 1m
    input_series:
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="a"}'
        values: '1x29 0x29 1x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaNotOneController
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaNotOneController
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaNotOneController
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'There is not exactly one controller: topics can be neither created nor changed.'
      # well again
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
      # well
      - eval_time: 25m
        alertname: KafkaQuorumLost
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 30m
        alertname: KafkaQuorumLost
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaQuorumLost
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'No controller, because a majority of the nodes is missing or cannot be reached. Start them: until then nobody takes over from a broker that is lost.'
      # well again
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
      # well
      - eval_time: 25m
        alertname: KafkaBrokerFenced
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaBrokerFenced
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaBrokerFenced
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 'A broker of the cluster does not serve. ottla cluster says which one, and for how long.'
      # well again
      - eval_time: 110m
        alertname: KafkaBrokerFenced
        exp_alerts: []
  - name: KafkaOfflinePartitions
    interval: 1m
    input_series:
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="a"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaOfflinePartitions
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaOfflinePartitions
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaOfflinePartitions
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: 'Partitions cannot be read or written. ottla doctor names them and the brokers to start; of a damaged log the broker names the file to restore.'
      # well again
      - eval_time: 110m
        alertname: KafkaOfflinePartitions
        exp_alerts: []
  - name: KafkaProducersLackReplicas
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_underminisrpartitioncount{instance="a"}'
        values: '0x29 2x29 0x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaProducersLackReplicas
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 30m
        alertname: KafkaProducersLackReplicas
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaProducersLackReplicas
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: 'Producers with acks=all are refused on some partitions, because too few replicas are in sync. ottla doctor says which broker to start.'
      # well again
      - eval_time: 110m
        alertname: KafkaProducersLackReplicas
        exp_alerts: []
  - name: KafkaUnderReplicatedPartitions
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{instance="a"}'
        values: '0x29 2x29 0x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 39m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'Partitions have replicas that are not in sync, and one more loss may stop them. ottla doctor says which broker is missing.'
      # well again
      - eval_time: 110m
        alertname: KafkaUnderReplicatedPartitions
        exp_alerts: []
  - name: KafkaISRShrink
    interval: 1m
    input_series:
      - series: 'kafka_server_replicamanager_isrshrinks_total{instance="a"}'
        values: '0x29 0+1x29 29x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaISRShrink
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaISRShrink
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaISRShrink
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'Replicas fall out of sync: a broker, its disk or the network is slow.'
      # well again
      - eval_time: 110m
        alertname: KafkaISRShrink
        exp_alerts: []
  - name: KafkaLeaderElectionRateHigh
    interval: 1m
    input_series:
      - series: 'kafka_controller_controllerstats_leaderelectionrateandtimems_count{instance="a"}'
        values: '0x29 0+30x29 870x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'Leaders are elected again and again: a broker comes and goes.'
      # well again
      - eval_time: 110m
        alertname: KafkaLeaderElectionRateHigh
        exp_alerts: []
  - name: KafkaConsumerLagHigh
    interval: 1m
    input_series:
      - series: 'kafka_consumergroup_lag{consumergroup="g",topic="t",partition="0"}'
        values: '3x29 5000x29 3x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaConsumerLagHigh
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 39m
        alertname: KafkaConsumerLagHigh
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaConsumerLagHigh
        exp_alerts:
          - exp_labels: { severity: warning, consumergroup: g, topic: t, partition: '0' }
            exp_annotations:
              summary: 'A group is more than 1,000 records behind on a partition.'
      # well again
      - eval_time: 110m
        alertname: KafkaConsumerLagHigh
        exp_alerts: []
  - name: KafkaConsumerLagOld
    interval: 1m
    input_series:
      - series: 'kafka_consumergroup_lag_seconds{consumergroup="g",topic="t",partition="0"}'
        values: '0x29 900x29 0x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaConsumerLagOld
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 39m
        alertname: KafkaConsumerLagOld
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaConsumerLagOld
        exp_alerts:
          - exp_labels: { severity: warning, consumergroup: g, topic: t, partition: '0' }
            exp_annotations:
              summary: 'A group has not consumed a record that is older than five minutes.'
      # well again
      - eval_time: 110m
        alertname: KafkaConsumerLagOld
        exp_alerts: []
  - name: KafkaProducerLatencyHigh
    interval: 1m
    input_series:
      - series: 'kafka_producer_request_latency_avg{client_id="p"}'
        values: '4x29 2500x29 4x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: KafkaProducerLatencyHigh
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 34m
        alertname: KafkaProducerLatencyHigh
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaProducerLatencyHigh
        exp_alerts:
          - exp_labels: { severity: warning, client_id: p }
            exp_annotations:
              summary: 'Produce requests of a client id take more than a second on average.'
      # well again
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
      # well
      - eval_time: 25m
        alertname: KafkaDiskUsageHigh
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 39m
        alertname: KafkaDiskUsageHigh
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaDiskUsageHigh
        exp_alerts:
          - exp_labels: { severity: warning, dir: /d }
            exp_annotations:
              summary: 'The volume of the logs is more than 80% full. Lower retention.ms, retention.bytes or ottla.log.retention.total.bytes, or make the volume larger.'
      # well again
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
      # well
      - eval_time: 25m
        alertname: KafkaVolumeUsageHigh
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 39m
        alertname: KafkaVolumeUsageHigh
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: KafkaVolumeUsageHigh
        exp_alerts:
          - exp_labels: { severity: warning, persistentvolumeclaim: data-kafka-0 }
            exp_annotations:
              summary: 'A persistent volume is more than 85% full.'
      # well again
      - eval_time: 110m
        alertname: KafkaVolumeUsageHigh
        exp_alerts: []
  - name: OttlaProducersRefused
    interval: 1m
    input_series:
      - series: 'ottla_log_dir_nearly_full{dir="/d"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: OttlaProducersRefused
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 30m
        alertname: OttlaProducersRefused
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: OttlaProducersRefused
        exp_alerts:
          - exp_labels: { severity: critical, dir: /d }
            exp_annotations:
              summary: 'The disk is nearly full, so producers are refused until there is space.'
      # well again
      - eval_time: 110m
        alertname: OttlaProducersRefused
        exp_alerts: []
  - name: OttlaLogDirOffline
    interval: 1m
    input_series:
      - series: 'ottla_log_dir_offline{dir="/d"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # well
      - eval_time: 25m
        alertname: OttlaLogDirOffline
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 30m
        alertname: OttlaLogDirOffline
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: OttlaLogDirOffline
        exp_alerts:
          - exp_labels: { severity: critical, dir: /d }
            exp_annotations:
              summary: 'The disk failed and the log directory takes no more writes. Check the disk and restart the broker.'
      # well again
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
              summary: 'The disk does not respond, so the broker is not ready and leads nothing in a cluster. Check the disk; the broker resumes by itself.'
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
              summary: 'The broker found corrupt records within the last hour. Its log names the file. A replicated partition is repaired from a peer; check the disk.'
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
              summary: 'Corrupt records cannot be read, and no other replica has replaced them. Start the missing replicas, or restore the file that the log names.'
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
      # well
      - eval_time: 25m
        alertname: OttlaCertificateExpires
        exp_alerts: []
      # ill, and not for long enough
      - eval_time: 33m
        alertname: OttlaCertificateExpires
        exp_alerts: []
      # ill
      - eval_time: 58m
        alertname: OttlaCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, listener: SSL, subject: CN=a }
            exp_annotations:
              summary: 'A certificate of a listener expires within two weeks, and clients refuse it then. A new one in its place is taken without a restart.'
      # well again
      - eval_time: 110m
        alertname: OttlaCertificateExpires
        exp_alerts: []
