# Tests of the backup alerts, in the same form as tests.yaml.
rule_files:
  - rules.yaml
evaluation_interval: 1m
tests:
  - name: OttlaBackupStale
    interval: 1m
    input_series:
      - series: 'ottla_backup_restore_point_age_seconds{instance="a"}'
        values: '60x29 900x29 60x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaBackupStale
        exp_alerts: []
      # pending
      - eval_time: 33m
        alertname: OttlaBackupStale
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaBackupStale
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: 'The newest restore point is more than 10 minutes old, so newer data is not backed up. Run ottla doctor for the cause.'
      # resolved
      - eval_time: 110m
        alertname: OttlaBackupStale
        exp_alerts: []
  - name: OttlaBackupProblem
    interval: 1m
    input_series:
      - series: 'ottla_backup_problems{instance="a"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaBackupProblem
        exp_alerts: []
      # pending
      - eval_time: 33m
        alertname: OttlaBackupProblem
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaBackupProblem
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: 'The broker reports a problem with its backup or bucket. Run ottla doctor for the cause and the remedy.'
      # resolved
      - eval_time: 110m
        alertname: OttlaBackupProblem
        exp_alerts: []
