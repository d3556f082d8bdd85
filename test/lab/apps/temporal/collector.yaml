receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
        - job_name: temporal
          static_configs: [targets: ["temporal:9090"]]
          # Temporal has thousands of series.
          metric_relabel_configs:
            - source_labels: [__name__]
              action: keep
              regex: "service_(requests|error.*)|persistence_(requests|error.*)|workflow_(success|failed|timeout)|approximate_backlog_.*|no_poller_tasks|.*_timeout|memory_heap|num_goroutines|restarts"
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/temporal:
    include: [/srv/log/temporal.log]
    resource: {service.name: temporal, host.name: temporal}
    operators: &json
      - {type: json_parser, on_error: send_quiet, severity: {parse_from: attributes.level}}
      - {type: move, from: attributes.msg, to: body, on_error: send_quiet}
  file_log/sidecar: {include: [/srv/log/sidecar.log], resource: {service.name: sidecar, host.name: billing}, operators: *json}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/temporal, file_log/sidecar]}
