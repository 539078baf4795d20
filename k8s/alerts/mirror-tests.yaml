# Tests of the mirror alerts, in the same form as tests.yaml.
rule_files:
  - rules.yaml
evaluation_interval: 1m
tests:
  - name: OttlaMirrorLagging
    interval: 1m
    input_series:
      # The leader moves to another broker just before the alert is due.
      - series: 'ottla_mirror_lag_seconds{instance="a",pod="a",mirror="old"}'
        values: '0x29 900x3 0x85'
      - series: 'ottla_mirror_lag_seconds{instance="b",pod="b",mirror="old"}'
        values: '0x33 900x25 0x59'
      - series: 'ottla_mirror_paused{instance="a",pod="a",mirror="old"}'
        values: '0x119'
      # A paused mirror falls behind without this alert.
      - series: 'ottla_mirror_lag_seconds{instance="a",pod="a",mirror="idle"}'
        values: '900x119'
      - series: 'ottla_mirror_paused{instance="a",pod="a",mirror="idle"}'
        values: '1x119'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaMirrorLagging
        exp_alerts: []
      # pending
      - eval_time: 33m
        alertname: OttlaMirrorLagging
        exp_alerts: []
      # firing
      - eval_time: 36m
        alertname: OttlaMirrorLagging
        exp_alerts:
          - exp_labels: { severity: warning, mirror: old }
            exp_annotations:
              summary: 'A mirror is more than five minutes behind its source, so a failover could lose that much. Run ottla mirror describe for the topics and the cause.'
      # resolved
      - eval_time: 110m
        alertname: OttlaMirrorLagging
        exp_alerts: []
  - name: OttlaMirrorStopped
    interval: 1m
    input_series:
      - series: 'ottla_mirror_stopped_partitions{instance="a",pod="a",mirror="old"}'
        values: '0x29 2x29 0x59'
      - series: 'ottla_mirror_stopped_partitions{instance="b",pod="b",mirror="old"}'
        values: '0x119'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaMirrorStopped
        exp_alerts: []
      # pending
      - eval_time: 33m
        alertname: OttlaMirrorStopped
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaMirrorStopped
        exp_alerts:
          - exp_labels: { severity: critical, mirror: old }
            exp_annotations:
              summary: 'A mirror has stopped copying partitions and needs an operator. Run ottla mirror describe for the cause and the remedy.'
      # resolved
      - eval_time: 110m
        alertname: OttlaMirrorStopped
        exp_alerts: []
  - name: OttlaMirrorProblem
    interval: 1m
    input_series:
      - series: 'ottla_mirror_problems{instance="a",pod="a",mirror="old"}'
        values: '0x29 1x29 0x59'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaMirrorProblem
        exp_alerts: []
      # pending
      - eval_time: 38m
        alertname: OttlaMirrorProblem
        exp_alerts: []
      # firing
      - eval_time: 58m
        alertname: OttlaMirrorProblem
        exp_alerts:
          - exp_labels: { severity: warning, mirror: old }
            exp_annotations:
              summary: 'A mirror cannot copy some topics, settings or group offsets. Run ottla mirror describe for the cause and the remedy.'
      # resolved
      - eval_time: 110m
        alertname: OttlaMirrorProblem
        exp_alerts: []
  - name: OttlaMirrorPaused
    interval: 1m
    input_series:
      # Every broker reports the pause, and it raises one alert.
      - series: 'ottla_mirror_paused{instance="a",pod="a",mirror="old"}'
        values: '0x29 1x69 0x19'
      - series: 'ottla_mirror_paused{instance="b",pod="b",mirror="old"}'
        values: '0x29 1x69 0x19'
    alert_rule_test:
      # healthy
      - eval_time: 25m
        alertname: OttlaMirrorPaused
        exp_alerts: []
      # pending
      - eval_time: 85m
        alertname: OttlaMirrorPaused
        exp_alerts: []
      # firing
      - eval_time: 95m
        alertname: OttlaMirrorPaused
        exp_alerts:
          - exp_labels: { severity: warning, mirror: old }
            exp_annotations:
              summary: 'A mirror has been paused for an hour; a restored cluster starts with its mirrors paused. Run ottla mirror describe, then resume or promote it.'
      # resolved
      - eval_time: 110m
        alertname: OttlaMirrorPaused
        exp_alerts: []
