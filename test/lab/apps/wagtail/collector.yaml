receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
        - {job_name: redis, static_configs: [targets: ["cache:9121"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/cache:
    include: [/srv/log/cache.log]
    resource: {service.name: redis, host.name: cache}
  file_log/nginx:
    include: [/srv/log/nginx.log, /srv/log/nginx-access.log]
    resource: {service.name: nginx, host.name: www}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/cache, file_log/nginx]}
