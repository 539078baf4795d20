# The rule groups of rules.yaml, for the Prometheus operator.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ottla
  labels:
    app.kubernetes.io/name: kafka
spec:
  groups:
    - name: kafka-cluster
      rules:
        - alert: KafkaDown
          expr: 'absent(kafka_server_kafkaserver_brokerstate)'
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: 'Prometheus cannot scrape any broker. Check the broker log; if the broker is running, check ottla.http.listener.'
        - alert: KafkaBrokersMissing
          expr: 'max(kafka_brokers) < max(max_over_time(kafka_brokers[1d]))'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The cluster has fewer brokers than it had during the last 24 hours.'
        - alert: KafkaBrokerDown
          expr: '(kafka_server_replicamanager_leadercount == 0) and on () (max(kafka_controller_kafkacontroller_globalpartitioncount) > 0)'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The broker leads no partitions, although the cluster has partitions.'
        - alert: KafkaNotOneController
          expr: 'sum(kafka_controller_kafkacontroller_activecontrollercount) != 1'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The cluster does not have exactly one active controller. Topics cannot be created or changed.'
        - alert: KafkaQuorumLost
          expr: 'max(kafka_server_raftmetrics_current_leader) < 0'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The metadata quorum is lost: a majority of the nodes is down or unreachable, so failover is not possible. Start the missing nodes.'
        - alert: KafkaBrokerFenced
          expr: 'sum(kafka_controller_kafkacontroller_fencedbrokercount) > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'A broker is fenced and is not serving clients. Run ottla cluster to see which broker and for how long.'
        - alert: KafkaOfflinePartitions
          expr: 'sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'Partitions are offline and cannot be read or written. Run ottla doctor to list them and the brokers to start. For a corrupt log, the broker logs the file to restore.'
        - alert: KafkaProducersLackReplicas
          expr: 'kafka_server_replicamanager_underminisrpartitioncount > 0'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'Partitions are below min.insync.replicas and reject writes with acks=all. Run ottla doctor to see which broker to start.'
        - alert: KafkaUnderReplicatedPartitions
          expr: 'kafka_server_replicamanager_underreplicatedpartitions > 0'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Partitions are under-replicated, and another failure may make them unavailable. Run ottla doctor to see which broker is down or lagging.'
        - alert: KafkaISRShrink
          expr: 'rate(kafka_server_replicamanager_isrshrinks_total[5m]) > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Replicas are dropping out of the ISR. Check for a slow broker, disk or network.'
        - alert: KafkaLeaderElectionRateHigh
          expr: 'rate(kafka_controller_controllerstats_leaderelectionrateandtimems_count[5m]) > 0.1'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'Leader elections are frequent. Check for a broker that keeps restarting or losing its connection.'
    - name: kafka-clients
      rules:
        - alert: KafkaConsumerLagHigh
          expr: 'kafka_consumergroup_lag > 1000'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Consumer lag exceeds 1,000 records on a partition.'
        - alert: KafkaConsumerLagOld
          expr: 'kafka_consumergroup_lag_seconds > 300'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'Consumer lag exceeds five minutes on a partition.'
        - alert: OttlaShareGroupStalled
          expr: 'ottla_share_group_stalled_seconds > 300'
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: 'A share group has finished no record of a partition with lag for five minutes. Run ottla doctor.'
        - alert: KafkaProducerLatencyHigh
          expr: 'kafka_producer_request_latency_avg > 1000'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'The mean produce latency of a client ID exceeds one second.'
    - name: kafka-disk
      rules:
        - alert: KafkaDiskUsageHigh
          expr: 'ottla_log_dir_used_bytes / ottla_log_dir_total_bytes > 0.80'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'The data volume is more than 80% full. Expand it, or lower retention.ms, retention.bytes or ottla.log.retention.total.bytes.'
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
            summary: 'The disk is nearly full, and the broker is rejecting produce requests. Free up space or expand the volume.'
        - alert: OttlaLogDirOffline
          expr: 'ottla_log_dir_offline == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The log directory is offline after a disk error and rejects writes. Check the disk and restart the broker.'
        - alert: OttlaDiskStalled
          expr: 'ottla_log_dir_stalled == 1'
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: 'The disk is not responding. The broker is not ready and, in a cluster, has given up its leaderships. Check the disk; the broker resumes automatically.'
        - alert: OttlaCorruptionFound
          expr: 'ottla_scrub_corruptions_total > 0 unless ottla_scrub_corruptions_total == ottla_scrub_corruptions_total offset 1h'
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: 'The broker found corrupt records in the last hour and logged the file name. Replicated partitions are repaired from another replica. Check the disk.'
        - alert: OttlaCorruptionNotRepaired
          expr: 'ottla_partitions_corrupt > 0'
          for: 10m
          labels:
            severity: critical
          annotations:
            summary: 'Corrupt records are unreadable and have not been repaired from another replica. Start the missing replicas, or restore the file named in the broker log.'
    - name: kafka-security
      rules:
        - alert: OttlaCertificateExpires
          expr: 'ottla_certificate_expiry_seconds < 14 * 86400'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A listener certificate expires within two weeks. Replace the file before clients reject it; the broker reloads it without a restart.'
    - name: kafka-backup
      rules:
        - alert: OttlaBackupStale
          expr: 'ottla_backup_restore_point_age_seconds > 600'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'The newest restore point is more than 10 minutes old, so newer data is not backed up. Run ottla doctor for the cause.'
        - alert: OttlaBackupProblem
          expr: 'ottla_backup_problems > 0'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'The broker reports a problem with its backup or bucket. Run ottla doctor for the cause and the remedy.'
    # Leaders move between brokers, so these rules combine the brokers' series.
    - name: kafka-mirror
      rules:
        - alert: OttlaMirrorLagging
          expr: 'max without (instance, pod) (ottla_mirror_lag_seconds) > 300 unless max without (instance, pod) (ottla_mirror_paused) == 1'
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: 'A mirror is more than five minutes behind its source, so a failover could lose that much. Run ottla mirror describe for the topics and the cause.'
        - alert: OttlaMirrorStopped
          expr: 'max without (instance, pod) (ottla_mirror_stopped_partitions) > 0'
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: 'A mirror has stopped copying partitions and needs an operator. Run ottla mirror describe for the cause and the remedy.'
        - alert: OttlaMirrorProblem
          expr: 'max without (instance, pod) (ottla_mirror_problems) > 0'
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: 'A mirror cannot copy some topics, settings or group offsets. Run ottla mirror describe for the cause and the remedy.'
        - alert: OttlaMirrorPaused
          expr: 'max without (instance, pod) (ottla_mirror_paused) == 1'
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: 'A mirror has been paused for an hour; a restored cluster starts with its mirrors paused. Run ottla mirror describe, then resume or promote it.'
