receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
        - {job_name: caddy, static_configs: [targets: ["mlflow:2019"]]}
        - {job_name: seaweedfs, static_configs: [targets: ["s3:9327"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/s3:
    include: [/srv/log/s3.log]
    resource: {service.name: seaweedfs, host.name: s3}
  file_log/caddy:
    include: [/srv/log/caddy.log]
    resource: {service.name: caddy, host.name: mlflow}
    operators:
      - {type: json_parser, on_error: send_quiet, severity: {parse_from: attributes.level}}
      - {type: move, from: attributes.msg, to: body, on_error: send_quiet}
  # The loggers of MLflow and uvicorn do not propagate to the handler of OpenTelemetry.
  file_log/tracking-1: &mlflow
    include: [/srv/log/tracking-1.log]
    resource: {service.name: mlflow-tracking, host.name: tracking-1}
    multiline: {line_start_pattern: '^(\d{4}/\S+ \S+ )?(INFO|WARNING|ERROR)'}
    operators:
      - type: regex_parser
        regex: '^(\d{4}/\S+ \S+ )?(?P<level>INFO|WARNING|ERROR)'
        on_error: send_quiet
        severity: {parse_from: attributes.level}
  file_log/tracking-2: {<<: *mlflow, include: [/srv/log/tracking-2.log], resource: {service.name: mlflow-tracking, host.name: tracking-2}}
  file_log/artifacts: {<<: *mlflow, include: [/srv/log/artifacts.log], resource: {service.name: mlflow-artifacts, host.name: artifacts}}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/s3, file_log/caddy, file_log/tracking-1, file_log/tracking-2, file_log/artifacts]}
