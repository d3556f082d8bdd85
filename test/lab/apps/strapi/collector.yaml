receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: envoy, metrics_path: /stats/prometheus, params: {usedonly: [""]}, static_configs: [targets: ["guide:9901"]]}
        - {job_name: postgres, static_configs: [targets: ["db:9187"]]}
        - {job_name: redis, static_configs: [targets: ["cache:9121"]]}
        - {job_name: meilisearch, authorization: {credentials: meilisearch-master-key}, fallback_scrape_protocol: PrometheusText0.0.4, static_configs: [targets: ["search:7700"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/cache:
    include: [/srv/log/cache.log]
    resource: {service.name: redis, host.name: cache}
  file_log/search:
    include: [/srv/log/search.log]
    resource: {service.name: meilisearch, host.name: search}
  file_log/envoy:
    include: [/srv/log/envoy.log]
    resource: {service.name: envoy, host.name: guide}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/cache, file_log/search, file_log/envoy]}
