receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/nginx:
    include: [/srv/log/nginx.log, /srv/log/access.log]
    resource: {service.name: nginx, host.name: sso}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/nginx]}
