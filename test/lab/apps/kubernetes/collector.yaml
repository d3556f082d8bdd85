receivers:
  prometheus:
    config:
      scrape_configs:
        - job_name: apiserver
          static_configs: [targets: ["apiserver-1:6443", "apiserver-2:6443"]]
          scheme: https
          tls_config: &tls {ca_file: /srv/data/ca.crt}
          authorization: {credentials: collector}
          # The API server has tens of thousands of series.
          metric_relabel_configs:
            - source_labels: [__name__]
              action: keep
              regex: "process_.*|go_goroutines|etcd_request_errors_total|apiserver_(request_total|request_terminations_total|current_inflight_requests|storage_size_bytes|storage_transformation_operations_total|admission_webhook_.*|flowcontrol_rejected_requests_total)|authentication_attempts|authorization_attempts_total"
        - job_name: controller-manager
          static_configs: [targets: ["controller-manager:10257"]]
          scheme: https
          tls_config: *tls
          metric_relabel_configs: &controller-metrics
            - {source_labels: [__name__], action: keep, regex: "process_.*|go_goroutines|workqueue_.*|rest_client_(requests_total|rate_limiter_.*)|scheduler_(pending_pods|schedule_attempts_total|scheduling_attempt_.*)"}
        - {job_name: scheduler, static_configs: [targets: ["scheduler:10259"]], scheme: https, tls_config: *tls, metric_relabel_configs: *controller-metrics}
        - job_name: etcd
          static_configs: [targets: ["etcd-1:2381", "etcd-2:2381", "etcd-3:2381"]]
          metric_relabel_configs:
            - {source_labels: [__name__], action: keep, regex: "process_.*|go_goroutines|etcd_(server|disk|mvcc|network)_.*"}
  file_log/apiserver-1:
    include: [/srv/log/apiserver-1.log]
    resource: {service.name: apiserver, host.name: apiserver-1}
    operators: &klog
      - type: regex_parser
        regex: '^(?P<level>[IWEF])\d{4} \S+ +\d+ (?P<caller>\S+)\] (?P<message>.*)'
        on_error: send_quiet
        severity: {parse_from: attributes.level, mapping: {info: I, warn: W, error: E, fatal: F}}
      - {type: move, from: attributes.message, to: body, on_error: send_quiet}
  file_log/apiserver-2: {include: [/srv/log/apiserver-2.log], resource: {service.name: apiserver, host.name: apiserver-2}, operators: *klog}
  file_log/controller-manager:
    include: [/srv/log/controller-manager.log]
    resource: {service.name: controller-manager, host.name: controller-manager}
    operators: *klog
  file_log/scheduler: {include: [/srv/log/scheduler.log], resource: {service.name: scheduler, host.name: scheduler}, operators: *klog}
  file_log/etcd-1:
    include: [/srv/log/etcd-1.log]
    resource: {service.name: etcd, host.name: etcd-1}
    operators: &zap
      - {type: json_parser, on_error: send_quiet, severity: {parse_from: attributes.level}}
      - {type: move, from: attributes.msg, to: body, on_error: send_quiet}
      - {type: remove, field: attributes.ts, on_error: send_quiet}
  file_log/etcd-2: {include: [/srv/log/etcd-2.log], resource: {service.name: etcd, host.name: etcd-2}, operators: *zap}
  file_log/etcd-3: {include: [/srv/log/etcd-3.log], resource: {service.name: etcd, host.name: etcd-3}, operators: *zap}
  file_log/policy: {include: [/srv/log/policy.log], resource: {service.name: policy, host.name: policy}, operators: *zap}
  file_log/traefik: {include: [/srv/log/traefik.log], resource: {service.name: traefik, host.name: api}}
service:
  pipelines:
    metrics: {receivers: [otlp, prometheus]}
    logs:
      receivers:
        [otlp, file_log/apiserver-1, file_log/apiserver-2, file_log/controller-manager, file_log/scheduler,
         file_log/etcd-1, file_log/etcd-2, file_log/etcd-3, file_log/policy, file_log/traefik]
