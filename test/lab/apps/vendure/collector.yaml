receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: mysql, static_configs: [targets: ["db:9104"]]}
        - {job_name: valkey, static_configs: [targets: ["cache:9121", "queue:9121"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: mysql, host.name: db}
  file_log/cache:
    include: [/srv/log/cache.log]
    resource: {service.name: valkey, host.name: cache}
  file_log/queue:
    include: [/srv/log/queue.log]
    resource: {service.name: valkey, host.name: queue}
  file_log/traefik:
    include: [/srv/log/traefik.log]
    resource: {service.name: traefik, host.name: shop}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/cache, file_log/queue, file_log/traefik]}
