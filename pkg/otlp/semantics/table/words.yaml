# The fallback for metrics that no other file lists. A guessed meaning never confirms a cause.
# A name is split into lowercase words. A term matches a word or its plural, and a+b requires both.
words:
  # The first match applies, so specific words precede general ones: the duration of a garbage
  # collection is not a request latency, and a page fault is not a failed request.
  classes:
    - {class: ignored, words: uptime info version timestamp created start+time boot+time last+seen stddev bucket}
    - class: ignored
      words: limit quota capacity allocatable spec desired cpu+request memory+request resource+request cpu+count
        connection+max conn+max pool+max memory+max fd+max idle+min mem+total
      unless: utilization util usage used percent pct ratio exceeded error failure failed rejected
    - {class: cpu, words: cpu millicore eventloop event+loop loadavg load+average node+load system+load schedule+duration run+queue}
    - {class: memory, words: memory mem heap rss memstats oom swap working+set gc garbage paging page+fault}
    - {class: disk, words: disk diskio fs filesystem blkio iops io+byte storage+space}
    - {class: lag, words: lag backlog queue+depth queue+size queue+length message+age message+visible message+ready iterator+age}
    - {class: pool, words: pool hikaricp db+connection database+connection sql+connection}
    - {class: network, words: network net tcp udp socket packet rx+byte tx+byte, unless: request http}
    - {class: unknown, words: size byte active inflight flight concurrent 4xx}
    - class: latency
      words: latency latencies lat duration delay elapsed rt rtt response+time resp+time responsetime request+time
        processing+time service+time query+time handling+second
    - {class: latency, words: request+second, unless: per}
    - class: errors
      words: error err errored failure failed fail fault 5xx http5xx exception panic timeout rejected refused unavailable unsuccessful
    - {class: availability, words: availability success+rate success+ratio success+percent success+pct successrate}
    - {class: availability, words: up, last: true}
    - {class: latency, words: p50 p75 p90 p95 p99}
    - class: traffic
      words: request req call rps qps tps rpm ops throughput load workload traffic invocation transaction queries handled response

  # Each property comes from the first match that has it. The words include those of the unit.
  refinements:
    - {words: total sum, last: true, counter: true}
    - {of: [traffic, cpu], words: count time, last: true, counter: true}
    - {words: rate rps qps tps ops s sec second, per_second: true}
    - {words: client outbound outgoing egress upstream, client: true}
    - {of: [cpu, memory, disk, network, pool], words: free freeable available avail idle remaining balance, harmful: down}
    - {of: [latency], words: s sec second, unit: s}
    - {of: [latency], words: ms millis millisecond, unit: ms}
    - {of: [latency], words: us microsecond, unit: us}
    - {of: [latency], words: ns nanosecond, unit: ns}
    - {of: [memory], words: byte, last: true, unit: By}
    - {of: [cpu, errors], words: percent pct, unless: &stolen throttled throttling steal pressure, capacity: 100}
    - {of: [errors], words: ratio fraction rate+1, capacity: 1}
    - {of: [cpu], words: util utilization ratio, unless: *stolen, capacity: 1}
    - {of: [cpu], words: limit+utilization eventloop+utilization loop+utilization, unless: percent pct, min_change: 0.1}
    - {of: [cpu], words: delay lag duration period run+queue, unless: throttled, indirect: true}
    - of: [memory]
      words: gc garbage paging fault failure cache cached virtual committed space allocated allocation heap+available
      indirect: true
    - of: [network]
      unless: drop dropped loss lost retransmit retransmission retrans error err rtt latency delay p50 p90 p95 p99
      indirect: true
    - {of: [pool], unless: pending wait waiting timeout acquire queued, indirect: true}
    - {of: &resources [cpu, memory, disk, network, pool], words: node machine, unless: &own container pod process heap eventloop, scope: node}
    - {of: *resources, words: system host, unless: *own, scope: system}

  # Labels whose values select a statistic or a state, and so extend the name.
  qualifiers: quantile percentile stat statistic agg aggregation state mode metric side span+kind
  # Labels that divide the memory of a process.
  regions: space pool generation area
  # Values of a status label that mean a failure, unless they have one of the words for a caller's mistake.
  failures: error err errored failure failed fail fault 5xx http5xx exception panic timeout rejected refused unavailable
    unsuccessful internal deadline unimplemented data+loss
  mistakes: client precondition
  # The conventional labels. Those of the subject itself apply only if the resource names no service.
  subject:
    service: [service.name, service, app]
    namespace: [k8s.namespace.name, namespace]
    pod: [k8s.pod.name, pod, pod_name]
    host: [k8s.node.name, host.name, node, host]
    peer: [server.service.name, callee, destination_workload, destination_service_name]

  # The remaining fields also apply to listed metrics.
  # The harmful direction of a metric that states none. The classes status and ignored have none.
  harmful:
    {latency: up, errors: up, cpu: up, memory: up, disk: up, network: up, pool: up, lag: up,
     availability: down, traffic: either, unknown: either}
  # The units of the suffixes that the translation to Prometheus adds to a name.
  units: {bytes: By, seconds: s, milliseconds: ms}
  # The length of each unit of time, by its spellings in lower case.
  seconds:
    {s: 1, sec: 1, seconds: 1, ms: 1e-3, millis: 1e-3, milliseconds: 1e-3,
     us: 1e-6, µs: 1e-6, microseconds: 1e-6, ns: 1e-9, nanoseconds: 1e-9}
