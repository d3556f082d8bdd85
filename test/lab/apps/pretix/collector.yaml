receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: envoy, metrics_path: /stats/prometheus, params: {usedonly: [""]}, static_configs: [targets: ["tickets:9901"]]}
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
        - {job_name: redis, static_configs: [targets: ["cache:9121", "broker:9121"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/cache:
    include: [/srv/log/cache.log]
    resource: {service.name: redis, host.name: cache}
  file_log/broker:
    include: [/srv/log/broker.log]
    resource: {service.name: redis, host.name: broker}
  file_log/envoy:
    include: [/srv/log/envoy.log]
    resource: {service.name: envoy, host.name: tickets}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/cache, file_log/broker, file_log/envoy]}
