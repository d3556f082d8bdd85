# Unit tests of the chart's alerting rules, for "promtool test rules".
rule_files: [rules.yaml]
tests:
  - name: healthy
    interval: 1m
    input_series:
      - {series: 'up{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1+0x20}
      - {series: 'triflow_ingestion_accepted_total{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 0+9x20}
      - {series: 'triflow_disk_full{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 0+0x20}
      - {series: 'triflow_disk_free_bytes{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 30+0x20}
      - {series: 'triflow_disk_headroom_bytes{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 10+0x20}
      - {series: 'triflow_storage_damaged{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 0+0x20}
      - {series: 'triflow_memory_limit_too_small{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (alertname, namespace, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: unhealthy
    interval: 1m
    input_series:
      - {series: 'up{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1+0x20}
      - {series: 'triflow_ingestion_accepted_total{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 9+0x20}
      - {series: 'triflow_disk_full{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1+0x20}
      - {series: 'triflow_disk_free_bytes{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 5+0x20}
      - {series: 'triflow_disk_headroom_bytes{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 10+0x20}
      - {series: 'triflow_storage_damaged{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1+0x20}
      - {series: 'triflow_memory_limit_too_small{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname, namespace, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TriflowNoTelemetry", namespace="ops", severity="warning"}', value: 1}
          - {labels: '{alertname="TriflowRejectingTelemetry", namespace="ops", severity="critical"}', value: 1}
          - {labels: '{alertname="TriflowMemoryLimitTooSmall", namespace="ops", severity="warning"}', value: 1}
          - {labels: '{alertname="TriflowDiskFillingUp", namespace="ops", severity="warning"}', value: 1}
          - {labels: '{alertname="TriflowStorageDamaged", namespace="ops", severity="warning"}', value: 1}
  - name: ordinary pause
    interval: 1m
    input_series:
      - {series: 'up{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1+0x20}
      - {series: 'triflow_ingestion_accepted_total{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 9+0x20}
      - {series: 'triflow_diagnosis_idle_seconds{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (alertname, namespace, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: scrape fails
    interval: 1m
    input_series:
      - {series: 'up{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (alertname, namespace, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TriflowDown", namespace="ops", severity="critical"}', value: 1}
  - name: pod is gone
    interval: 1m
    input_series:
      - {series: 'up{job="ops/triflow", namespace="ops", pod="triflow-0"}', values: 1 1 stale}
    promql_expr_test:
      - expr: count by (alertname, namespace, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TriflowDown", namespace="ops", severity="critical"}', value: 1}
