receivers:
  prometheus:
    config:
      scrape_configs:
        - {job_name: postgres, static_configs: [targets: ["db:9187", "reports-db:9187"]]}
  file_log/db:
    include: [/srv/log/db.log]
    resource: {service.name: postgres, host.name: db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/reports-db:
    include: [/srv/log/reports-db.log]
    resource: {service.name: postgres, host.name: reports-db}
    operators: ${file:/srv/lab/postgresql-log.yaml}
  file_log/lb:
    include: [/srv/log/lb.log, /srv/log/access.log]
    resource: {service.name: nginx, host.name: lb}
    operators:
      - type: regex_parser
        if: attributes["log.file.name"] == "lb.log"
        regex: '^\S+ \S+ \[(?P<level>\w+)\]'
        on_error: send_quiet
        severity:
          parse_from: attributes.level
          mapping: {info: notice, fatal: [crit, alert, emerg]}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs: {receivers: [otlp, file_log/db, file_log/reports-db, file_log/lb]}
