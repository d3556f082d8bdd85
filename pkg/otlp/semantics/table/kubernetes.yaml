# Kubernetes. A state must outlast the ordinary start of a pod, the provisioning of a node and, for
# missing replicas, the default progress deadline of a rollout that has stopped progressing.
metrics:
  # The k8s_cluster receiver of the Collector, and the names of the semantic conventions.
  - source: &cluster https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/k8sclusterreceiver
    names: [k8s.container.restarts, k8s.container.restart.count]
    class: status
    subject: &k8s {namespace: [k8s.namespace.name], pod: [k8s.pod.name]}
    states:
      - {symptom: crash_loop, increase_over: 15m, above: 2.5, on: &container [k8s.container.name]}
      - {symptom: restart, increase_over: 30m, above: 0.5, on: *container}
      - {symptom: restarts, increase_over: 30m, above: 1.5, on: *container}
      - {symptom: oom_kill, where: &killed {k8s.container.status.last_terminated_reason: OOMKilled}, above: 0, during: restart}
      - {symptom: oom_kills, where: *killed, above: 0, during: restarts}
  - source: *cluster
    names: [k8s.container.status.reason]
    class: status
    subject: *k8s
    states:
      - {symptom: crash_loop, where: {k8s.container.status.reason: CrashLoopBackOff}, above: 0, for: 3m}
      - {symptom: image_pull, where: {k8s.container.status.reason: &pull ErrImagePull|ImagePullBackOff|InvalidImageName}, above: 0, for: 3m}
      - {symptom: oom_kills, where: {k8s.container.status.reason: OOMKilled}, above: 0, during: restarts}
      - {symptom: oom_kill, where: {k8s.container.status.reason: OOMKilled}, above: 0, during: restart}
  - {source: *cluster, names: [k8s.container.memory_limit], class: status, subject: *k8s}
  - source: *cluster
    names: [k8s.pod.phase] # 1 is Pending
    class: status
    subject: *k8s
    states: [{symptom: pending_pods, above: 0.5, below: 1.5, for: 10m}]
  - source: *cluster
    names: [k8s.deployment.available]
    class: status
    states:
      - {symptom: missing_replicas, of: k8s.deployment.desired, below: 1, for: 15m, unchanged: [k8s.deployment.desired, k8s.deployment.available]}
      - {symptom: missing_replicas, of: k8s.deployment.desired, below: 0.5, for: 10m}
  - source: &semconv https://opentelemetry.io/docs/specs/semconv/system/k8s-metrics/
    names: [k8s.deployment.pod.available]
    class: status
    states:
      - {symptom: missing_replicas, of: k8s.deployment.pod.desired, below: 1, for: 15m, unchanged: [k8s.deployment.pod.desired, k8s.deployment.pod.available]}
      - {symptom: missing_replicas, of: k8s.deployment.pod.desired, below: 0.5, for: 10m}
  - source: *cluster
    names: [k8s.statefulset.ready_pods]
    class: status
    states:
      - {symptom: missing_replicas, of: k8s.statefulset.desired_pods, below: 1, for: 15m, unchanged: [k8s.statefulset.desired_pods, k8s.statefulset.updated_pods]}
      - {symptom: missing_replicas, of: k8s.statefulset.desired_pods, below: 0.5, for: 10m}
  - source: *semconv
    names: [k8s.statefulset.pod.ready]
    class: status
    states:
      - {symptom: missing_replicas, of: k8s.statefulset.pod.desired, below: 1, for: 15m, unchanged: [k8s.statefulset.pod.desired, k8s.statefulset.pod.updated]}
      - {symptom: missing_replicas, of: k8s.statefulset.pod.desired, below: 0.5, for: 10m}
  - source: *cluster
    names: [k8s.daemonset.ready_nodes]
    class: status
    states:
      - {symptom: missing_replicas, of: k8s.daemonset.desired_scheduled_nodes, below: 1, for: 15m, unchanged: [k8s.daemonset.ready_nodes]}
      - {symptom: missing_replicas, of: k8s.daemonset.desired_scheduled_nodes, below: 0.5, for: 10m}
  - source: *cluster
    names: [k8s.deployment.desired, k8s.deployment.pod.desired, k8s.statefulset.desired_pods, k8s.statefulset.pod.desired, k8s.daemonset.desired_scheduled_nodes]
    class: status
    states: &stopped [{symptom: stopped, below: 1}]
  - {source: *cluster, names: [k8s.statefulset.updated_pods, k8s.statefulset.pod.updated], class: status}
  - {source: *cluster, names: [k8s.node.condition_ready], class: status, states: [{symptom: node_not_ready, below: 1, for: 3m}]}
  - source: *cluster
    names: [k8s.node.condition]
    class: status
    states:
      - {symptom: node_not_ready, where: {condition: Ready}, below: 1, for: 3m}
      - {symptom: full_disk, where: {condition: DiskPressure}, above: 0, for: 2m}
  - source: *semconv
    names: [k8s.node.condition.status]
    class: status
    states: [{symptom: node_not_ready, where: {k8s.node.condition.type: Ready, k8s.node.condition.status: 'false|unknown'}, above: 0, for: 3m}]
  - {source: *cluster, names: [k8s.node.condition_disk_pressure], class: status, states: [{symptom: full_disk, above: 0, for: 2m}]}
  # The receiver does not report the conditions of a Job. A Job has failed if it starts no further pod
  # within its back-off, which is 10 s after the first failure and doubles up to 6 min.
  - source: *cluster
    names: [k8s.job.failed_pods]
    class: status
    states:
      - symptom: failed_job
        above: 0
        below: 4.5
        for: 2m
        unchanged: &jobPods [k8s.job.failed_pods, k8s.job.active_pods, k8s.job.successful_pods]
        unless: &runningJob [k8s.job.active_pods, k8s.job.successful_pods]
        until: k8s.job.successful_pods
      - {symptom: failed_job, above: 4.5, for: 7m, unchanged: *jobPods, unless: *runningJob, until: k8s.job.successful_pods}
  - source: *semconv
    names: [k8s.job.pod.failed]
    class: status
    states:
      - symptom: failed_job
        above: 0
        below: 4.5
        for: 2m
        unchanged: &semconvJobPods [k8s.job.pod.failed, k8s.job.pod.active, k8s.job.pod.successful]
        unless: &semconvRunningJob [k8s.job.pod.active, k8s.job.pod.successful]
        until: k8s.job.pod.successful
      - {symptom: failed_job, above: 4.5, for: 7m, unchanged: *semconvJobPods, unless: *semconvRunningJob, until: k8s.job.pod.successful}
  - {source: *cluster, names: [k8s.job.active_pods, k8s.job.successful_pods, k8s.job.pod.active, k8s.job.pod.successful], class: status}

  # The kubelet_stats receiver of the Collector.
  - source: &kubelet https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/kubeletstatsreceiver
    names: [container.cpu.usage, container.cpu.time, k8s.pod.cpu.usage, k8s.pod.cpu.time]
    class: cpu
    min_change: 0.01
    subject: &pod {namespace: [k8s.namespace.name, namespace], pod: [k8s.pod.name, pod, pod_name],
      part: [k8s.container.name, container, container_name, cpu, device, operation, interface, direction]}
  - {source: *kubelet, names: [k8s.container.cpu_limit_utilization, k8s.pod.cpu_limit_utilization], class: cpu, capacity: 1, min_change: 0.1, subject: *pod}
  - source: *kubelet
    names: [container.memory.usage, container.memory.rss, k8s.pod.memory.usage, k8s.pod.memory.working_set]
    class: memory
    unit: By
    min_change: 1048576
    subject: *pod
  # Many runtimes and caches stay just below their limit, so the usage must also keep rising.
  - source: *kubelet
    names: [container.memory.working_set]
    class: memory
    unit: By
    min_change: 1048576
    subject: *pod
    states:
      - {symptom: memory_near_limit, of: kube_pod_container_resource_limits, on: [container], above: 0.9, full_within: 1h, for: 5m}
      - {symptom: memory_near_limit, of: container_spec_memory_limit_bytes, above: 0.9, full_within: 1h, for: 5m}
      - {symptom: memory_near_limit, of: k8s.container.memory_limit, on: *container, above: 0.9, full_within: 1h, for: 5m}
  - source: *kubelet
    names: [container.memory.available] # the limit minus the working set
    class: status
    subject: *pod
    states: [{symptom: memory_near_limit, of: container.memory.working_set, below: 0.11, zero_within: 1h, for: 5m}]
  - source: *kubelet
    names: [k8s.container.memory_limit_utilization, k8s.pod.memory_limit_utilization]
    class: memory
    min_change: 0.05
    subject: *pod
    states: [{symptom: memory_near_limit, above: 0.9, full_within: 1h, for: 5m}]
  - {source: *kubelet, names: [k8s.pod.network.errors], class: network, min_change: 1, subject: *pod}
  - {source: *kubelet, names: [k8s.node.cpu.usage], class: cpu, min_change: 0.2, scope: node}
  - {source: *kubelet, names: [k8s.node.memory.available], class: memory, harmful: down, scope: node}
  - source: *kubelet
    names: [k8s.volume.available]
    class: status
    ignore: {k8s.volume.type: configMap|secret|downwardAPI|projected}
    states:
      - {symptom: full_disk, of: k8s.volume.capacity, below: 0.02, for: 2m}
      - {symptom: filling_disk, of: k8s.volume.capacity, below: 0.25, zero_within: 4h, for: 5m}
  - source: &conventions https://opentelemetry.io/docs/specs/semconv/system/k8s-metrics/
    names: [k8s.pod.volume.available]
    class: status
    ignore: {k8s.pod.volume.type: configMap|secret|downwardAPI|projected}
    states:
      - {symptom: full_disk, of: k8s.pod.volume.capacity, below: 0.02, for: 2m}
      - {symptom: filling_disk, of: k8s.pod.volume.capacity, below: 0.25, zero_within: 4h, for: 5m}
  - {source: *conventions, names: [k8s.pod.volume.capacity], class: status}
  - source: *kubelet
    names: [k8s.node.filesystem.available]
    class: status
    states:
      - {symptom: full_disk, of: k8s.node.filesystem.capacity, below: 0.02, for: 2m}
      - {symptom: filling_disk, of: k8s.node.filesystem.capacity, below: 0.25, zero_within: 4h, for: 5m}
  - {source: *kubelet, names: [k8s.volume.capacity, k8s.node.filesystem.capacity], class: status}
  - source: *cluster
    class: ignored
    names: [k8s.container.*, k8s.cronjob.*, k8s.daemonset.*, k8s.deployment.*, k8s.hpa.*, k8s.job.*, k8s.namespace.*, k8s.node.*, k8s.pod.*, k8s.replicaset.*,
      k8s.replication_controller.*, k8s.resource_quota.*, k8s.statefulset.*, k8s.volume.*, k8s.persistentvolume.*, k8s.persistentvolumeclaim.*, k8s.service.*]
  - source: *kubelet
    class: ignored
    names: [container.filesystem.*, container.memory.page_faults, container.memory.major_page_faults, container.uptime]

  # kube-state-metrics. Prometheus renames a label that its target also has.
  - source: &ksm https://github.com/kubernetes/kube-state-metrics/tree/main/docs/metrics
    names: [kube_pod_container_status_restarts_total, kube_pod_init_container_status_restarts_total]
    class: status
    exporter: cluster
    subject: &ksmPod {namespace: &namespace [exported_namespace, namespace], pod: [exported_pod, pod]}
    states:
      - {symptom: crash_loop, increase_over: 15m, above: 2.5}
      - {symptom: restart, increase_over: 30m, above: 0.5}
      - {symptom: restarts, increase_over: 30m, above: 1.5}
  - source: *ksm
    names: [kube_pod_container_status_waiting_reason, kube_pod_init_container_status_waiting_reason]
    class: status
    exporter: cluster
    subject: *ksmPod
    states:
      - {symptom: crash_loop, where: {reason: CrashLoopBackOff}, above: 0, for: 3m}
      - {symptom: image_pull, where: {reason: *pull}, above: 0, for: 3m}
      - {symptom: pending_pods, where: {reason: CreateContainerConfigError|CreateContainerError}, above: 0, for: 3m}
  - source: *ksm
    names: [kube_pod_container_status_last_terminated_reason]
    class: status
    exporter: cluster
    subject: *ksmPod
    states:
      - {symptom: oom_kill, where: {reason: OOMKilled}, above: 0, during: restart}
      - {symptom: oom_kills, where: {reason: OOMKilled}, above: 0, during: restarts}
  - source: *ksm
    names: [kube_pod_container_resource_limits]
    class: status
    exporter: cluster
    subject: *ksmPod
    ignore: {resource: '([^m]|m[^e]|me[^m]).*'} # all but memory
  - {source: *ksm, names: [kube_pod_status_unschedulable], class: status, exporter: cluster, subject: *ksmPod, states: [{symptom: unschedulable, above: 0, for: 10m}]}
  - source: *ksm
    names: [kube_pod_status_phase]
    class: status
    exporter: cluster
    subject: *ksmPod
    ignore: {phase: Running|Failed|Unknown}
    states:
      - {symptom: pending_pods, where: {phase: Pending}, above: 0, for: 10m}
      - {symptom: stopped, where: {phase: Succeeded}, above: 0}
  - source: *ksm
    names: [kube_deployment_status_replicas_available]
    class: status
    exporter: cluster
    subject: &workload {namespace: *namespace, service: [deployment, statefulset, daemonset]}
    states:
      - {symptom: missing_replicas, of: kube_deployment_spec_replicas, below: 1, for: 15m, unchanged: [kube_deployment_spec_replicas, kube_deployment_status_replicas_updated]}
      - {symptom: missing_replicas, of: kube_deployment_spec_replicas, below: 0.5, for: 10m}
  - source: *ksm
    names: [kube_statefulset_status_replicas_ready]
    class: status
    exporter: cluster
    subject: *workload
    states:
      - {symptom: missing_replicas, of: kube_statefulset_replicas, below: 1, for: 15m, unchanged: [kube_statefulset_replicas, kube_statefulset_status_replicas_updated]}
      - {symptom: missing_replicas, of: kube_statefulset_replicas, below: 0.5, for: 10m}
  - source: *ksm
    names: [kube_daemonset_status_number_available]
    class: status
    exporter: cluster
    subject: *workload
    states:
      - {symptom: missing_replicas, of: kube_daemonset_status_desired_number_scheduled, below: 1, for: 15m, unchanged: [kube_daemonset_status_desired_number_scheduled, kube_daemonset_status_updated_number_scheduled]}
      - {symptom: missing_replicas, of: kube_daemonset_status_desired_number_scheduled, below: 0.5, for: 10m}
  - source: *ksm
    names: [kube_deployment_spec_replicas, kube_statefulset_replicas, kube_daemonset_status_desired_number_scheduled]
    class: status
    exporter: cluster
    subject: *workload
    states: *stopped
  - source: *ksm
    names: [kube_deployment_status_replicas_updated, kube_statefulset_status_replicas_updated, kube_daemonset_status_updated_number_scheduled]
    class: status
    exporter: cluster
    subject: *workload
  - source: *ksm
    names: [kube_node_status_condition]
    class: status
    exporter: cluster
    subject: &node {host: [exported_node, node]}
    states:
      - {symptom: node_not_ready, where: {condition: Ready, status: 'true'}, below: 1, for: 3m}
      - {symptom: node_not_ready, where: {condition: Ready, status: 'false|unknown'}, above: 0, for: 3m}
      - {symptom: full_disk, where: {condition: DiskPressure, status: 'true'}, above: 0, for: 2m}
  - {source: *ksm, names: [kube_node_spec_unschedulable], class: status, exporter: cluster, subject: *node, states: [{symptom: stopped, above: 0}]}
  - source: *ksm
    names: [kube_pod_info]
    class: status
    exporter: cluster
    subject: {namespace: *namespace, pod: [exported_pod, pod], host: [exported_node, node]}
  # A Job is an instance of its CronJob, as a pod is one of its Deployment.
  - source: *ksm
    names: [kube_job_failed]
    class: status
    exporter: cluster
    subject: &job {namespace: *namespace, pod: [job_name]}
    ignore: &notTrue {condition: 'false|unknown'}
    states: [{symptom: failed_job, above: 0, until: &succeeded [kube_job_status_succeeded, kube_job_complete, kube_cronjob_status_last_successful_time]}]
  - source: *ksm
    names: [kube_job_status_failed] # without a reason, it counts pods that may be retried
    class: status
    exporter: cluster
    subject: *job
    states: [{symptom: failed_job, where: {reason: '(?i)BackoffLimitExceeded|DeadlineExceeded'}, above: 0, until: *succeeded}]
  - {source: *ksm, names: [kube_job_status_succeeded, kube_job_complete], class: status, exporter: cluster, subject: *job, ignore: *notTrue}
  - source: *ksm
    names: [kube_cronjob_status_last_schedule_time] # remains when failed Jobs are deleted
    class: status
    exporter: cluster
    subject: &cronJob {namespace: *namespace, service: [cronjob]}
    states: [{symptom: failed_job, minus: kube_cronjob_status_last_successful_time, above: 0, unless: kube_cronjob_status_active}]
  - source: *ksm
    names: [kube_cronjob_next_schedule_time] # a running Job may postpone the next one
    class: status
    exporter: cluster
    subject: *cronJob
    states:
      - {symptom: missed_job, age: true, above: 0, for: 15m, unchanged: [kube_cronjob_next_schedule_time], unless: kube_cronjob_status_active}
      - {symptom: missed_job, age: true, above: 3600, for: 15m, unchanged: [kube_cronjob_next_schedule_time]}
  - {source: *ksm, names: [kube_cronjob_spec_suspend], class: status, exporter: cluster, subject: *cronJob, states: [{symptom: stopped, above: 0}]}
  - {source: *ksm, names: [kube_cronjob_status_active, kube_cronjob_status_last_successful_time], class: status, exporter: cluster, subject: *cronJob}
  - {source: *ksm, names: [kube_*], class: ignored}

  # cAdvisor and the kubelet. kubelet_stats above covers container_cpu_usage_seconds_total and container_memory_*.
  - {source: &cadvisor 'https://github.com/google/cadvisor/blob/master/docs/storage/prometheus.md', names: [container_cpu_cfs_throttled_seconds_total], class: cpu, min_change: 0.05, subject: *pod}
  - {source: *cadvisor, names: [container_cpu_cfs_throttled_periods_total], class: cpu, min_change: 1, subject: *pod}
  - source: *cadvisor
    names: [container_fs_reads_bytes_total, container_fs_writes_bytes_total, container_blkio_device_usage_total]
    class: disk
    unit: By
    min_change: 1048576
    subject: *pod
  - source: *cadvisor
    names: [container_network_receive_errors_total, container_network_transmit_errors_total,
      container_network_receive_packets_dropped_total, container_network_transmit_packets_dropped_total]
    class: network
    min_change: 0.1
    subject: *pod
  # Pressure is the time in which some tasks waited for a resource, or all of them stalled.
  - {source: *cadvisor, names: [container_pressure_cpu_waiting_seconds_total], class: cpu, unit: s, min_change: 0.2, subject: *pod}
  - {source: *cadvisor, names: [container_pressure_memory_stalled_seconds_total], class: memory, unit: s, min_change: 0.1, subject: *pod}
  - {source: *cadvisor, names: [container_pressure_io_stalled_seconds_total], class: disk, unit: s, min_change: 0.3, subject: *pod}
  - source: *cadvisor
    names: [container_oom_events_total]
    class: status
    subject: *pod
    states:
      - {symptom: oom_kill, increase_over: 30m, above: 0.5}
      - {symptom: oom_kills, increase_over: 30m, above: 1.5}
  - {source: *cadvisor, names: [container_spec_memory_limit_bytes], class: status, subject: *pod}
  - {source: *cadvisor, names: [cadvisor_version_info, machine_cpu_cores, machine_memory_bytes], class: ignored, exporter: cluster}
  - source: *cadvisor
    class: ignored
    names: [container_spec_*, container_fs_*, container_network_*, container_tasks_state, container_last_seen, container_start_time_seconds, container_scrape_error,
      container_cpu_cfs_periods_total, container_cpu_load_average_10s, container_cpu_system_seconds_total, container_cpu_user_seconds_total,
      container_memory_cache, container_memory_failcnt, container_memory_failures_total, container_memory_mapped_file, container_memory_max_usage_bytes,
      container_memory_swap, container_file_descriptors, container_processes, container_sockets, container_threads, container_threads_max, container_ulimits_soft,
      container_pressure_*, container_memory_kernel_usage, container_memory_total_*, container_memory_numa_pages, container_memory_migrate, container_swap_*,
      container_cpu_schedstat_*, container_cpu_load_d_average_10s, container_hugetlb_*, container_referenced_bytes, container_health_state]
  - source: &metrics https://kubernetes.io/docs/reference/instrumentation/metrics/
    names: [kubelet_volume_stats_available_bytes]
    class: status
    exporter: cluster
    subject: &claim {namespace: *namespace, service: [persistentvolumeclaim]}
    extract: &statefulSet {persistentvolumeclaim: '(?:data|datadir|storage)-(.+)-\d+'}
    states:
      - {symptom: full_disk, of: kubelet_volume_stats_capacity_bytes, below: 0.02, for: 2m}
      - {symptom: filling_disk, of: kubelet_volume_stats_capacity_bytes, below: 0.25, zero_within: 4h, for: 5m}
  - {source: *metrics, names: [kubelet_volume_stats_capacity_bytes], class: status, exporter: cluster, subject: *claim, extract: *statefulSet}
  - {source: *metrics, names: [kubelet_*, prober_*], class: ignored}
