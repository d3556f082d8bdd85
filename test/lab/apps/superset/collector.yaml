receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["metadata:9187", "warehouse:9187"]]}
        - {job_name: redis, static_configs: [targets: ["cache:9121", "broker:9121"]]}
  file_log/metadata:
    include: [/srv/log/metadata.log]
    resource: {service.name: postgres, host.name: metadata}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/warehouse:
    include: [/srv/log/warehouse.log]
    resource: {service.name: postgres, host.name: warehouse}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/cache:
    include: [/srv/log/cache.log]
    resource: {service.name: redis, host.name: cache}
  file_log/broker:
    include: [/srv/log/broker.log]
    resource: {service.name: redis, host.name: broker}
  file_log/nginx:
    include: [/srv/log/nginx.log, /srv/log/nginx-access.log]
    resource: {service.name: nginx, host.name: bi}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/metadata, file_log/warehouse, file_log/cache, file_log/broker, file_log/nginx]}
