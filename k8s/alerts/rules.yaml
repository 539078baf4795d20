# The alerts that people arrive with, under the names that they already use, and some about this broker's disk and certificates.
# The same groups as a PrometheusRule are in prometheusrule.yaml; `run` compares the two.
groups:
  - name: kafka-cluster
    rules:
      - alert: KafkaDown
        expr: 'absent(kafka_server_kafkaserver_brokerstate)'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'No broker answers Prometheus. Look at its log; if it runs, at ottla.http.listener.'
      - alert: KafkaBrokersMissing
        expr: 'max(kafka_brokers) < max(max_over_time(kafka_brokers[1d]))'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'There are fewer brokers than there were within a day.'
      - alert: KafkaBrokerDown
        expr: '(kafka_server_replicamanager_leadercount == 0) and on () (max(kafka_controller_kafkacontroller_globalpartitioncount) > 0)'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'The broker leads no partition, though there are some.'
      - alert: KafkaNotOneController
        expr: 'sum(kafka_controller_kafkacontroller_activecontrollercount) != 1'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'There is not exactly one controller: topics can be neither created nor changed.'
      - alert: KafkaQuorumLost
        expr: 'max(kafka_server_raftmetrics_current_leader) < 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'No controller, because a majority of the nodes is missing or cannot be reached. Start them: until then nobody takes over from a broker that is lost.'
      - alert: KafkaBrokerFenced
        expr: 'sum(kafka_controller_kafkacontroller_fencedbrokercount) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A broker of the cluster does not serve. ottla cluster says which one, and for how long.'
      - alert: KafkaOfflinePartitions
        expr: 'sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Partitions cannot be read or written. ottla doctor names them and the brokers to start; of a damaged log the broker names the file to restore.'
      - alert: KafkaProducersLackReplicas
        expr: 'kafka_server_replicamanager_underminisrpartitioncount > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Producers with acks=all are refused on some partitions, because too few replicas are in sync. ottla doctor says which broker to start.'
      - alert: KafkaUnderReplicatedPartitions
        expr: 'kafka_server_replicamanager_underreplicatedpartitions > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Partitions have replicas that are not in sync, and one more loss may stop them. ottla doctor says which broker is missing.'
      - alert: KafkaISRShrink
        expr: 'rate(kafka_server_replicamanager_isrshrinks_total[5m]) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Replicas fall out of sync: a broker, its disk or the network is slow.'
      - alert: KafkaLeaderElectionRateHigh
        expr: 'rate(kafka_controller_controllerstats_leaderelectionrateandtimems_count[5m]) > 0.1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Leaders are elected again and again: a broker comes and goes.'
  - name: kafka-clients
    rules:
      - alert: KafkaConsumerLagHigh
        expr: 'kafka_consumergroup_lag > 1000'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'A group is more than 1,000 records behind on a partition.'
      - alert: KafkaConsumerLagOld
        expr: 'kafka_consumergroup_lag_seconds > 300'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'A group has not consumed a record that is older than five minutes.'
      - alert: KafkaProducerLatencyHigh
        expr: 'kafka_producer_request_latency_avg > 1000'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Produce requests of a client id take more than a second on average.'
  - name: kafka-disk
    rules:
      - alert: KafkaDiskUsageHigh
        expr: 'ottla_log_dir_used_bytes / ottla_log_dir_total_bytes > 0.80'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The volume of the logs is more than 80% full. Lower retention.ms, retention.bytes or ottla.log.retention.total.bytes, or make the volume larger.'
      - alert: KafkaVolumeUsageHigh
        expr: 'kubelet_volume_stats_used_bytes / kubelet_volume_stats_capacity_bytes > 0.85'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'A persistent volume is more than 85% full.'
      - alert: OttlaProducersRefused
        expr: 'ottla_log_dir_nearly_full == 1'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The disk is nearly full, so producers are refused until there is space.'
      - alert: OttlaLogDirOffline
        expr: 'ottla_log_dir_offline == 1'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The disk failed and the log directory takes no more writes. Check the disk and restart the broker.'
      - alert: OttlaDiskStalled
        expr: 'ottla_log_dir_stalled == 1'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The disk does not respond, so the broker is not ready and leads nothing in a cluster. Check the disk; the broker resumes by itself.'
      - alert: OttlaCorruptionFound
        expr: 'ottla_scrub_corruptions_total > 0 unless ottla_scrub_corruptions_total == ottla_scrub_corruptions_total offset 1h'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The broker found corrupt records within the last hour. Its log names the file. A replicated partition is repaired from a peer; check the disk.'
      - alert: OttlaCorruptionNotRepaired
        expr: 'ottla_partitions_corrupt > 0'
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: 'Corrupt records cannot be read, and no other replica has replaced them. Start the missing replicas, or restore the file that the log names.'
  - name: kafka-security
    rules:
      - alert: OttlaCertificateExpires
        expr: 'ottla_certificate_expiry_seconds < 14 * 86400'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'A certificate of a listener expires within two weeks, and clients refuse it then. A new one in its place is taken without a restart.'
