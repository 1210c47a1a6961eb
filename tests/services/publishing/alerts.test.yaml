rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'runtime_agent_run_timestamp_seconds{instance="good"}', values: 0+60x200 }
      - { series: 'runtime_agent_run_timestamp_seconds{instance="bad"}', values: 0+0x200 }
      - { series: 'runtime_agent_run_exit_code{instance="good"}', values: 0+0x100 74+0x30 2+0x70 }
      - { series: 'runtime_agent_run_exit_code{instance="bad"}', values: 1+0x130 4+0x70 }
      - { series: 'runtime_open_intents{instance="good"}', values: 0+0x200 }
      - { series: 'runtime_open_intents{instance="bad"}', values: 1+0x200 }
      - { series: 'runtime_release_expires_timestamp_seconds{instance="good",channel="c"}', values: 2592000+0x200 }
      - { series: 'runtime_release_expires_timestamp_seconds{instance="bad",channel="c"}', values: 86400+0x200 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 180m
        exp_samples:
          - { labels: '{alertname="RuntimeSilent",instance="bad"}', value: 1 }
          - { labels: '{alertname="RuntimeFailing",instance="bad"}', value: 1 }
          - { labels: '{alertname="RuntimeUnresolved",instance="bad"}', value: 1 }
          - { labels: '{alertname="RuntimeStale",instance="bad"}', value: 1 }
