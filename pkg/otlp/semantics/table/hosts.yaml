# Hosts and uptime checks.
metrics:
  # The host_metrics receiver of the Collector.
  - source: &hostmetrics https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/hostmetricsreceiver
    names: [system.cpu.time]
    class: cpu
    unit: s
    min_change: 0.2
    scope: system
    sum: true
    ignore: &idle {state: idle|wait|iowait, cpu.mode: idle|wait|iowait}
  - {source: *hostmetrics, names: [system.cpu.utilization], class: cpu, capacity: 1, scope: system, ignore: *idle}
  - {source: *hostmetrics, names: [system.cpu.load_average.1m], class: cpu, min_change: 1, scope: system}
  - source: *hostmetrics
    names: [system.memory.usage, system.memory.utilization]
    class: memory
    scope: system
    ignore: {state: &unused free|cached|buffered|buffers|inactive|available|total|slab_.*, system.memory.state: *unused}
  - {source: *hostmetrics, names: [system.linux.memory.available, system.memory.linux.available], class: memory, harmful: down, scope: system}
  - {source: *hostmetrics, names: [system.disk.io_time], class: disk, unit: s, min_change: 0.3, scope: system}
  - {source: *hostmetrics, names: [system.network.errors, system.network.dropped, system.network.packet.dropped], class: network, min_change: 1, scope: system}
  - source: *hostmetrics
    names: [system.filesystem.usage]
    class: status
    ignore: &images {mode: ro, system.filesystem.mode: ro, type: &virtual squashfs|iso9660|erofs|udf|nsfs|devtmpfs|ramfs|efivarfs|fuse.*}
    states:
      - {symptom: full_disk, where: {state: free}, of: system.filesystem.usage, below: 0.02, for: 2m}
      - {symptom: full_disk, where: {system.filesystem.state: free}, of: system.filesystem.usage, below: 0.02, for: 2m}
      - {symptom: filling_disk, where: {state: free}, of: system.filesystem.usage, below: 0.25, zero_within: 4h, for: 5m}
      - {symptom: filling_disk, where: {system.filesystem.state: free}, of: system.filesystem.usage, below: 0.25, zero_within: 4h, for: 5m}
  - source: *hostmetrics
    names: [system.filesystem.inodes.usage]
    class: status
    ignore: *images
    states: [{symptom: full_disk, where: {state: free}, of: system.filesystem.inodes.usage, below: 0.02, for: 2m}]
  - source: *hostmetrics
    names: [system.filesystem.utilization]
    class: status
    ignore: {mode: ro, type: *virtual, state: free|reserved, system.filesystem.state: free|reserved}
    states: [{symptom: full_disk, above: 0.98, for: 2m}]
  - source: *hostmetrics
    class: ignored
    names: [system.cpu.*, system.memory.*, system.disk.*, system.network.*, system.paging.*, system.processes.*, system.filesystem.*, system.uptime]

  # node_exporter.
  - source: &node https://github.com/prometheus/node_exporter
    names: [node_cpu_seconds_total]
    class: cpu
    unit: s
    min_change: 0.2
    sum: true
    ignore: {mode: idle|iowait}
    scope: node
    exporter: host
    subject: &host {host: [node, kubernetes_node, nodename]}
  - {source: *node, names: [node_load1], class: cpu, min_change: 1, scope: node, exporter: host, subject: *host}
  - {source: *node, names: [node_pressure_cpu_waiting_seconds_total], class: cpu, unit: s, min_change: 0.2, scope: node, exporter: host, subject: *host}
  - {source: *node, names: [node_memory_MemAvailable_bytes], class: memory, harmful: down, unit: By, scope: node, exporter: host, subject: *host}
  - {source: *node, names: [node_pressure_memory_stalled_seconds_total], class: memory, unit: s, min_change: 0.1, scope: node, exporter: host, subject: *host}
  - source: *node
    names: [node_disk_io_time_seconds_total, node_pressure_io_stalled_seconds_total]
    class: disk
    unit: s
    min_change: 0.3
    scope: node
    exporter: host
    subject: *host
  - source: *node
    names: [node_netstat_Tcp_RetransSegs, node_netstat_TcpExt_ListenDrops, node_network_receive_errs_total, node_network_transmit_errs_total,
      node_network_receive_drop_total, node_network_transmit_drop_total]
    class: network
    counter: true
    min_change: 1
    scope: node
    exporter: host
    subject: *host
  - source: *node
    names: [node_filesystem_avail_bytes]
    class: status
    ignore: &nodeImages {fstype: *virtual}
    exporter: host
    subject: *host
    states:
      - {symptom: full_disk, of: node_filesystem_size_bytes, below: 0.02, for: 2m, unless: node_filesystem_readonly}
      - {symptom: filling_disk, of: node_filesystem_size_bytes, below: 0.25, zero_within: 4h, for: 5m}
  - source: *node
    names: [node_filesystem_files_free]
    class: status
    ignore: *nodeImages
    exporter: host
    subject: *host
    states: [{symptom: full_disk, of: node_filesystem_files, below: 0.02, for: 2m, unless: node_filesystem_readonly}]
  - {source: *node, names: [node_filesystem_size_bytes, node_filesystem_files, node_filesystem_readonly], class: status, ignore: *nodeImages, exporter: host, subject: *host}
  - {source: *node, names: [node_uname_info, node_exporter_build_info], class: ignored, exporter: host, subject: *host}
  - source: *node
    class: ignored
    names: [node_arp_entries, node_boot_time_seconds, node_context_switches_total, node_forks_total, node_intr_total, node_load5, node_load15, node_udp_queues,
      node_apt_*, node_bcache_*, node_bonding_*, node_btrfs_*, node_cooling_*, node_cpu_*, node_disk_*, node_dmi_*, node_edac_*, node_entropy_*,
      node_fibrechannel_*, node_filefd_*, node_filesystem_*, node_hwmon_*, node_infiniband_*, node_ipvs_*, node_md_*, node_memory_*, node_netstat_*,
      node_network_*, node_nf_*, node_nfs_*, node_nfsd_*, node_nvme_*, node_os_*, node_power_*, node_pressure_*, node_procs_*, node_rapl_*, node_reboot_*,
      node_schedstat_*, node_scrape_*, node_selinux_*, node_sockstat_*, node_softnet_*, node_systemd_*, node_tape_*, node_textfile_*, node_thermal_*,
      node_time_*, node_timex_*, node_vmstat_*, node_watchdog_*, node_xfs_*, node_zfs_*]

  # The check receivers of the Collector. A 4xx response shows that the endpoint is up.
  - source: &httpcheck https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/httpcheckreceiver
    names: [httpcheck.status]
    class: status
    exporter: endpoint
    subject: &url {address: [http.url, url.full]}
    states: [{symptom: failed_checks, where: {http.status_class: 5xx}, above: 0, for: 2m}]
  - source: *httpcheck
    names: [httpcheck.error, httpcheck.validation.failed]
    class: status
    exporter: endpoint
    subject: *url
    states: [{symptom: failed_checks, above: 0, for: 2m}]
  - source: *httpcheck
    names: [httpcheck.tls.cert_remaining]
    class: status
    exporter: endpoint
    subject: *url
    states: [{symptom: expired_certificate, below: 0}]
  - {source: *httpcheck, names: [httpcheck.duration], class: latency, unit: ms, min_change: 500, exporter: endpoint, subject: *url}
  - source: &tcpcheck https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/tcpcheckreceiver
    names: [tcpcheck.status]
    class: status
    exporter: endpoint
    subject: {address: [tcpcheck.endpoint]}
    states: [{symptom: failed_checks, below: 1, for: 2m}]
  - source: https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/tlscheckreceiver
    names: [tlscheck.time_left]
    class: status
    exporter: endpoint
    subject: {address: [tlscheck.target, tlscheck.x509.cn]}
    states: [{symptom: expired_certificate, below: 0}]
  - {source: *httpcheck, names: [httpcheck.*], class: ignored}
  - {source: *tcpcheck, names: [tcpcheck.*], class: ignored}

  # blackbox_exporter.
  - source: &blackbox https://github.com/prometheus/blackbox_exporter
    names: [probe_success]
    class: status
    exporter: endpoint
    subject: &target {address: [target, instance, exported_instance]}
    states: [{symptom: failed_checks, below: 1, for: 2m}]
  - {source: *blackbox, names: [probe_duration_seconds], class: latency, unit: s, min_change: 0.5, exporter: endpoint, subject: *target}
  - source: *blackbox
    names: [probe_dns_*, probe_http_*, probe_icmp_*, probe_ip_*, probe_ssl_*, probe_tls_*, probe_grpc_*, probe_failed_due_to_regex, net_conntrack_*]
    class: ignored
  - {source: *blackbox, names: [blackbox_exporter_*, blackbox_module_unknown_total], class: ignored, exporter: cluster}
