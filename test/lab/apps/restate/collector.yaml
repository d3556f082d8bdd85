receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
        - job_name: restate
          static_configs: [targets: ["restate:5122"]]
          fallback_scrape_protocol: PrometheusText0.0.4
          metric_relabel_configs: [{source_labels: [__name__], action: drop, regex: "restate_(rocksdb|tokio)_.*"}]
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/restate:
    include: [/srv/log/restate.log]
    resource: {service.name: restate, host.name: restate}
    operators:
      - {type: json_parser, on_error: send_quiet, severity: {parse_from: attributes.level}}
      - {type: move, from: attributes.fields.message, to: body, on_error: send_quiet}
      - {type: flatten, field: attributes.fields, on_error: send_quiet}
  file_log/sidecar:
    include: [/srv/log/sidecar.log]
    resource: {service.name: sidecar, host.name: restate}
    operators:
      - {type: json_parser, on_error: send_quiet, severity: {parse_from: attributes.level}}
      - {type: move, from: attributes.msg, to: body, on_error: send_quiet}
  file_log/cerbos:
    include: [/srv/log/cerbos.log]
    resource: {service.name: cerbos, host.name: cerbos}
    operators:
      - {type: json_parser, on_error: send_quiet, severity: {parse_from: 'attributes["log.level"]'}}
      - {type: move, from: attributes.message, to: body, on_error: send_quiet}
  file_log/expenses-1:
    include: [/srv/log/expenses-1.log]
    resource: {service.name: expenses, host.name: expenses-1}
    multiline: &entries {line_start_pattern: '^[^\s}]'}
    operators: &console
      - {type: regex_parser, regex: '^\[restate\].*? (?P<level>INFO|WARN|ERROR):', on_error: send_quiet, severity: {parse_from: attributes.level}}
  file_log/expenses-2:
    {include: [/srv/log/expenses-2.log], resource: {service.name: expenses, host.name: expenses-2}, multiline: *entries, operators: *console}
  file_log/ledger: {include: [/srv/log/ledger.log], resource: {service.name: ledger, host.name: ledger}, multiline: *entries, operators: *console}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/restate, file_log/sidecar, file_log/cerbos, file_log/expenses-1, file_log/expenses-2, file_log/ledger]}
