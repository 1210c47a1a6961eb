# Alert rules for Prometheus, on the metrics of `runtime agent`. They assume a run each hour or more often.
groups:
  - name: runtime
    rules:
      - alert: RuntimeSilent
        expr: time() - runtime_agent_run_timestamp_seconds > 2 * 3600
        annotations:
          summary: "The agent on {{ $labels.instance }} has not finished a run for two hours."
      # The code 2 means changes in the mode that only reports.
      - alert: RuntimeFailing
        expr: runtime_agent_run_exit_code != 0 != 2
        for: 70m
        annotations:
          summary: "The runs on {{ $labels.instance }} end with the exit code {{ $value }}."
      - alert: RuntimeUnresolved
        expr: runtime_open_intents > 0
        annotations:
          summary: "A change on {{ $labels.instance }} was interrupted, and needs `runtime recover`."
      - alert: RuntimeStale
        expr: runtime_release_expires_timestamp_seconds - time() < 3 * 86400
        annotations:
          summary: "The release of {{ $labels.channel }} on {{ $labels.instance }} has less than three days left."
