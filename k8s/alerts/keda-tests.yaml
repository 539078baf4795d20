# promtool tests of the queries in ../keda. The coordinator moves from broker a to b after a minute, and is down after three.
tests:
  - name: consumer group
    interval: 1m
    input_series:
      - series: 'kafka_consumergroup_lag{namespace="kafka",instance="a",consumergroup="billing",topic="orders",partition="0"}'
        values: '30 30 stale'
      - series: 'kafka_consumergroup_lag{namespace="kafka",instance="b",consumergroup="billing",topic="orders",partition="0"}'
        values: '_ 30 30 stale'
      - series: 'kafka_consumergroup_lag{namespace="kafka",instance="b",consumergroup="billing",topic="orders",partition="1"}'
        values: '_ 12 12 stale'
      - series: 'kafka_consumergroup_lag{namespace="kafka",instance="b",consumergroup="billing",topic="orders",partition="2"}'
        values: '_ -1 -1 stale'
      - series: 'kafka_consumergroup_lag{namespace="staging",instance="c",consumergroup="billing",topic="orders",partition="0"}'
        values: '1000x4'
    promql_expr_test:
      - expr: &lag sum(max by (partition) (kafka_consumergroup_lag{namespace="kafka",consumergroup="billing",topic="orders"} >= 0))
        eval_time: 1m
        exp_samples: [{ labels: '{}', value: 42 }]
      - { expr: *lag, eval_time: 4m, exp_samples: [] }
  - name: share group
    interval: 1m
    input_series:
      - series: 'ottla_share_group_lag{namespace="kafka",instance="a",group="workers",topic="jobs"}'
        values: '7 7 stale'
      - series: 'ottla_share_group_lag{namespace="kafka",instance="b",group="workers",topic="jobs"}'
        values: '_ 7 7 stale'
      - series: 'ottla_share_group_lag{namespace="kafka",instance="b",group="others",topic="jobs"}'
        values: '1000x4'
    promql_expr_test:
      - expr: &unfinished max(ottla_share_group_lag{namespace="kafka",group="workers",topic="jobs"})
        eval_time: 1m
        exp_samples: [{ labels: '{}', value: 7 }]
      - { expr: *unfinished, eval_time: 4m, exp_samples: [] }
