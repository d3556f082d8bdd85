# OpenTelemetry Collector configuration that sends the metrics of an existing Prometheus and the events
# of a cluster to Triflow. Run one replica. See docs/how-to/kube-prometheus-stack.md.
receivers:
  prometheus:
    config:
      scrape_configs:
        - job_name: prometheus-federation
          # Use the interval of Prometheus. A longer one skips samples, and a shorter one repeats them.
          scrape_interval: ${env:SCRAPE_INTERVAL:-30s}
          metrics_path: /federate
          honor_labels: true
          track_timestamps_staleness: true
          scrape_native_histograms: true
          static_configs:
            - targets: ["${env:PROMETHEUS_ADDRESS:-prometheus-operated.monitoring:9090}"]
          params:
            # Do not select recording rules. They repeat other series, and lack the labels of a target.
            match[]:
              # Applications. Add the request, error and latency metrics of yours.
              - '{__name__=~"(http|grpc|istio)_[^:]*", namespace!~"kube-system|monitoring"}'
              - '{__name__=~"up|process_cpu_seconds_total|process_resident_memory_bytes", namespace!~"kube-system|monitoring"}'
              # kube-state-metrics
              - '{__name__=~"kube_pod_(info|status_phase|status_unschedulable)"}'
              - '{__name__=~"kube_pod_container_status_(restarts_total|waiting_reason|last_terminated_reason)"}'
              - '{__name__=~"kube_deployment_(spec_replicas|status_replicas_available|status_replicas_updated)"}'
              - '{__name__=~"kube_statefulset_(replicas|status_replicas_ready|status_replicas_updated)"}'
              - '{__name__=~"kube_daemonset_status_(desired_number_scheduled|number_available|updated_number_scheduled)"}'
              - '{__name__=~"kube_node_(status_condition|spec_unschedulable)"}'
              - '{__name__="kube_pod_container_resource_limits", resource="memory"}'
              - '{__name__=~"kube_job_(failed|status_succeeded)", condition!~"false|unknown"}'
              - '{__name__=~"kube_cronjob_(next_schedule_time|spec_suspend|status_(active|last_schedule_time|last_successful_time))"}'
              # cAdvisor and the kubelet
              - '{__name__=~"container_(cpu_usage_seconds_total|cpu_cfs_periods_total|cpu_cfs_throttled_periods_total|memory_working_set_bytes|oom_events_total)", container!=""}'
              - '{__name__=~"machine_cpu_cores|kubelet_volume_stats_(available|capacity)_bytes"}'
              # node-exporter
              - '{__name__=~"node_(uname_info|load1|memory_MemAvailable_bytes|filesystem_(avail|size)_bytes|disk_io_time_seconds_total)"}'
              # Database exporters
              - '{__name__=~"(pg|mysql|redis|mongodb|pgbouncer)_up|pgbouncer_pools_client_(waiting_connections|maxwait_seconds)"}'
              - '{__name__=~"pg_(replication_(lag|last_replay)_seconds|stat_replication_pg_wal_lsn_diff|settings_recovery_min_apply_delay_seconds)"}'
              - '{__name__=~"mysql_slave_status_(seconds_behind_(master|source)|sql_delay|(slave|replica)_(io|sql)_running)"}'
              - '{__name__=~"redis_(connected_slave_lag_seconds|master_link_up)|mongodb_mongod_replset_member_replication_lag"}'
  k8s_events:
    auth_type: serviceAccount

exporters:
  otlp_grpc:
    endpoint: ${env:TRIFLOW_ENDPOINT:-triflow:4317}
    tls: {insecure: true}
    headers: {authorization: "Bearer ${env:TRIFLOW_TOKEN}"}
    # One scrape of a large cluster would exceed the size limit of a request.
    sending_queue:
      batch: {sizer: items, min_size: 4096, max_size: 4096, flush_timeout: 200ms}

service:
  pipelines:
    metrics: {receivers: [prometheus], exporters: [otlp_grpc]}
    logs: {receivers: [k8s_events], exporters: [otlp_grpc]}
