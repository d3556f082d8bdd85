# The built-in knowledge base. docs/how-to/knowledge-base.md#adding-a-fault-type describes the format.

symptoms:
  # Symptoms that the callers of a faulty entity also have. Symptoms of calls belong to the callee.
  - {name: latency, description: increased latency}
  - {name: call_latency, description: slow incoming calls}
  - {name: errors, description: failed requests}
  - {name: call_errors, description: failed incoming calls}
  - name: error_logs
    description: new error logs
    title: '{entity} logs new errors'
    why: '{entity} logs errors, and no fault of a dependency explains them.'
  - {name: pool_wait, description: waits for connections}
  - {name: lag, description: delayed messages}
  - {name: retries, description: repeated calls}
  - {name: metric, description: an unusual metric}
  - {name: traffic_up, description: increased traffic}
  - {name: traffic_down, description: decreased traffic}

  # Symptoms that locate a fault.
  - {name: self_time, description: increased self time}
  - {name: transit, description: network or queueing delay}
  - {name: critical_path, description: added time on the critical path}
  - {name: own_errors, description: errors without a failed call}
  - {name: error_origin, description: errors that originate in the entity}
  - {name: unanswered, description: unanswered calls}
  - {name: silence, description: missing telemetry}
  - {name: cpu, description: high CPU usage}
  - {name: memory, description: high memory usage}
  - {name: disk, description: high disk usage}
  - {name: network, description: packet loss or delay}
  - {name: code_path, description: a changed span or log sequence}
  - {name: lost_context, description: broken traces}

  # Symptoms that are derived from other symptoms and from changes.
  - name: held_locks
    description: many locks
    title: '{entity} responds slowly, and has more locks than usual'
    next_steps: [signals: 'Look for a blocking transaction in {entity}. If there is none, the locks only belong to slow queries.']
  - name: failed_calls
    description: calls that are answered with an error
    title: '{entity} answers calls with an error'
    next_steps: [traces: 'Compare a failed call with what {entity} expects. It answers, so it is running.']
  - {name: unfinished, description: requests that do not end}
  - {name: in_progress, description: many requests or statements in progress}
  - {name: more_calls, description: more calls for each request}
  - name: short_timeout
    description: calls that time out within their usual time
    title: The timeout of {entity} is too short for {peer}
    why: '{entity} stops waiting for {peer}, although {peer} is not slower than before.'
    next_steps: [traces: 'Check that the timeout in {entity} exceeds the normal latency of {peer}.']
  - {name: new_address, description: calls to a new address}
  - {name: some_instances, description: symptoms confined to some instances}
  - {name: one_node, description: symptoms of several services on one node}
  - {name: new_version, description: symptoms that came with a new version}
  - {name: new_config, description: symptoms that came with a configuration change}

  # Symptoms in errors, logs and events.
  - name: out_of_memory
    description: out-of-memory errors
    text: '(?i)out ?of ?memory|oom.?kill|cannot allocate memory'
  - name: disk_full
    description: errors about a full disk
    text: '(?i)no space left|\bENOSPC\b|disk (is )?full\b'
  - name: pool_timeout
    description: connection pool errors
    text: '(?i)(conn(ection)?|thread|pgx)?pool[a-z ]{0,20}(exhausted|time(d )?out|limit)|time(d )?out.{0,60}(acquir\w+ (a )?connection|from (the )?(connection )?pool)|connection is not available, request timed out|QueuePool limit'
  - name: timed_out_calls
    description: calls that get no answer
    title: '{entity} does not answer in time'
    next_steps: [traces: 'Check whether {entity} answers another client. If it does, check the network and the connections of its caller.']
    text: '(?i)time(d )?out|deadline ?exceeded'
  - name: lock_errors
    description: lock timeouts or deadlocks
    title: Queries to {entity} wait for locks
    next_steps: [logs: 'Find the transaction that holds the locks in {entity}.']
    text: '(?i)lock (wait |request )?time ?out|deadlock|could not obtain lock|database is locked|ORA-00054'
  - name: connection_limit
    description: connections that are refused because of a limit
    title: '{entity} refuses connections because it has reached a limit'
    next_steps: [signals: 'Compare the connection limit of {entity} with the pool sizes and the replicas of its clients.']
    text: '(?i)too many (clients|connections)|max(imum)? number of clients|remaining connection slots|max_user_connections|max_client_conn'
  - name: memory_limit
    description: writes that are refused because of a memory limit
    title: '{entity} refuses writes because it has reached its memory limit'
    next_steps: [signals: 'Free memory in {entity}, raise its limit, or set an eviction policy.']
    text: 'command not allowed when used memory|OOM command not allowed|out of memory storing object'
  - name: read_only
    description: writes that are refused by a read-only server
    title: '{entity} is read-only'
    next_steps: [logs: 'Check whether {entity} has become a replica after a failover, or protects a full disk.']
    text: '(?i)in a read.only transaction|running with the --(super-)?read-only|READONLY You can|readonly database|NotWritablePrimary|database is read.only'
  - name: dns_errors
    description: failed DNS lookups
    text: '(?i)no such host|server misbehaving|DNSError|name_resolution_error|\bENOTFOUND\b|EAI_AGAIN|UnknownHostException|NameResolutionError|gaierror|name or service not known|(failure in|DNS) (name )?resolution|could not (resolve|translate) host|name resolution failed|lookup \S+( on \S+)?: .*timeout'
  - name: tls_errors
    description: failed TLS handshakes
    text: '(?i)x509: |secure_connection_error|(?-i:tls): |CERTIFICATE_VERIFY_FAILED|SSLHandshakeException|PKIX path|CERT_HAS_EXPIRED|certificate (has |is )?(expired|invalid)|self.signed certificate|unable to (verify the first|get local issuer) certificate|ERR_TLS_CERT|SSL connection could not be established|SSLCertVerificationError'
  - name: rate_limit_errors
    description: requests that are rejected by a rate limit
    text: '(?i)^(HTTP )?429$|(status(code)?|code)\W{1,3}429\b|too ?many ?requests|rate.?limit(ed|error|exceeded| exceeded| reached)|ThrottlingException|ProvisionedThroughputExceeded|RequestLimitExceeded|quota exceeded'
  - name: proxy_limit
    description: calls that a proxy rejects because of its limits
    title: A proxy rejects calls to {entity} because of a circuit breaker
    next_steps: [signals: 'Raise the limits on connections and pending requests of the proxy or mesh in front of {entity}.']
    text: '(?i)upstream overflow|reset reason: overflow'
  - name: access_errors
    description: refused credentials
    text: '(?i)^HTTP 40[13]$|\bstatus( code)?:? 40[13]\b|^gRPC status (7|16|permission_?denied|unauthenticated)$|authentication (failed|credentials invalid)|access denied for user|permission denied for (table|schema|database|sequence|relation)|pg_hba\.conf (entry|rejects)|login failed for|password (is|was) incorrect|\b(NOAUTH|WRONGPASS)\b'

  # Bad states. The table of metrics defines their conditions, and text those of Kubernetes events.
  - {name: crash_loop, description: repeated crashes, severity: warning, text: '^BackOff Back-off restarting failed container', for: 3m}
  - name: oom_kills
    description: repeated terminations for lack of memory
    severity: warning
    title: '{entity} is repeatedly killed for lack of memory'
    next_steps: [signals: 'Compare the memory limit of {entity} with its usage before each termination.']
  - name: oom_kill
    description: a termination for lack of memory
    severity: info
    title: '{entity} was killed for lack of memory'
    next_steps: [signals: 'Compare the memory limit of {entity} with its usage before the termination.']
  - {name: memory_near_limit, description: memory usage that approaches its limit, severity: info, title: '{entity} is about to reach its memory limit'}
  - {name: failed_job, description: a failed run without a later success, severity: warning, for: 15m}
  - name: missed_job
    description: a scheduled run that did not start
    severity: warning
    title: CronJob {entity} missed its schedule
    next_steps: [logs: 'Check whether an earlier Job of {entity} is still running, and whether its starting deadline has passed.']
  - {name: replication_lag, description: replication that has fallen behind, severity: warning}
  - {name: broken_replication, description: replication that is not running, severity: warning, title: 'Replication of {entity} is not running'}
  - name: image_pull
    description: failed image pulls
    severity: warning
    text: '^(Failed|BackOff|InspectFailed) .*((?i)pull(ing)? image|ErrImagePull|ImagePullBackOff|InvalidImageName)'
    for: 3m
  - {name: unschedulable, description: pods that cannot be scheduled, severity: warning, text: '^FailedScheduling ', for: 10m}
  - name: pending_pods
    description: pods that do not start
    severity: info
    title: Pods of {entity} do not start
    text: '^(FailedMount|FailedAttachVolume|FailedCreatePodSandBox|FailedCreate) '
    for: 10m
  - {name: failed_probes, description: failed health probes, severity: warning, text: '^Unhealthy (Readiness|Liveness) probe', for: 6m, every: 2m}
  - {name: missing_replicas, description: fewer available replicas than desired, severity: warning}
  - {name: unroutable, description: a Service or an Ingress that sends it no traffic, severity: warning}
  - {name: node_not_ready, description: the condition NotReady, severity: warning}
  - {name: full_disk, description: a full disk, severity: warning, title: 'A disk of {entity} is full'}
  - {name: filling_disk, description: a disk that fills up, severity: info, title: 'A disk of {entity} is about to be full'}
  - {name: failed_checks, description: failed uptime checks, severity: warning}
  - {name: failed_scrapes, description: failed scrapes, severity: info, title: 'Scrapes of {entity} fail'}
  - {name: expired_certificate, description: an expired certificate, severity: warning}
  - {name: unreachable, description: failed connections from its exporter, severity: warning}
  - name: memory_alarm
    description: a memory alarm
    severity: warning
    title: '{entity} blocks publishers because of a memory alarm'
    next_steps: [signals: 'Drain or purge the longest queues of {entity}, or raise its memory watermark.']
  - name: disk_alarm
    description: a disk alarm
    severity: warning
    title: '{entity} blocks publishers because of a disk alarm'
    next_steps: [signals: 'Drain or purge the longest queues of {entity}, or enlarge its disk.']
  # States that only qualify others.
  - {name: restart, description: a restart}
  - {name: restarts, description: restarts}
  - {name: no_replay, description: no recently replayed transaction}
  - {name: stopped, description: an intended stop}

faults:
  - kind: unknown
    title: The fault is in {entity}
    why: The fault is in {entity} or in a dependency that sends no telemetry. No fault type has its defining evidence.

  - kind: down
    title: '{entity} is down'
    entities: [service, host]
    prior: 2
    required: [[unreachable, unroutable, unanswered, silence]]
    expected: {call_errors: 0.9, traffic_down: 0.9, error_origin: 0.8, call_latency: 0.5, critical_path: 0.5, transit: 0.3}
    contradicting: [own_errors, failed_calls, call_latency] # it answers
    why: '{entity} has stopped or is unreachable.'
    next_steps:
      - logs: Check whether {entity} is running. If it is not, read its last logs and its exit status.
      - Restart {entity} or route traffic to healthy instances.

  - kind: errors
    title: '{entity} returns errors'
    entities: [service]
    required: [[short_timeout, own_errors, errors, error_logs]]
    expected: {call_errors: 0.8, error_logs: 0.6, code_path: 0.5}
    why: 'The errors begin in {entity}, and no fault of a dependency explains them.'

  - kind: slow_code
    title: '{entity} is slow'
    entities: [service]
    required: [[self_time]]
    expected: &slow
      self_time: 0.9
      unfinished: 0.3
      latency: 0.9
      call_latency: 0.9
      critical_path: 0.9
      # Slow requests fill queues and time out.
      transit: 0.2
      lag: 0.3
      errors: 0.4
      call_errors: 0.4
      own_errors: 0.4
      error_origin: 0.4
      error_logs: 0.4
      unanswered: 0.2
      code_path: 0.2
    why: '{entity} spends the additional time in its own code or in calls that are not traced.'
    next_steps:
      - flame_graph: Compare the flame graphs of {entity} before and now. The added time is in its own code, or in calls without spans.

  - kind: cpu
    title: '{entity} is short of CPU'
    required: [[cpu], [self_time, transit, latency, call_latency, lag, unfinished]]
    expected: {<<: *slow, cpu: 0.95, self_time: 0.8, transit: 0.5, memory: 0.15, pool_wait: 0.4}
    why: Requests to {entity} wait for CPU time.
    next_steps:
      - signals: Take a CPU profile of {entity}, and check for throttling and competing processes.
      - Raise the CPU limit of {entity} or add replicas.

  - kind: memory
    title: '{entity} is under memory pressure'
    required: [[oom_kills, memory_alarm, memory, out_of_memory, oom_kill, memory_near_limit]]
    expected: {<<: *slow, memory: 0.95, self_time: 0.7, cpu: 0.6, pool_wait: 0.3, transit: 0.4, silence: 0.3, disk: 0.3}
    contradicting: [memory_limit, access_errors] # a refusal has a more specific reason
    why: The memory usage of {entity} grew, which causes garbage collection pauses, paging or termination.
    next_steps:
      - signals: Compare the memory usage of {entity} with its limit. If it keeps growing, take a heap profile.
      - Restart {entity} or raise its memory limit as a temporary measure.

  - kind: disk
    title: The disk of {entity} is saturated or full
    prior: 0.5
    required: [[disk_alarm, full_disk, filling_disk, disk, disk_full]]
    expected: {<<: *slow, disk: 0.95, cpu: 0.4, memory: 0.3}
    contradicting: [access_errors]
    why: '{entity} waits for its disk or cannot write to it.'
    next_steps:
      - signals: Check the free space and I/O limits of the volumes of {entity}.
      - signals: If space is short, find the files that grow, and delete them or enlarge the volume.

  - kind: pool_exhaustion
    title: A connection pool of {entity} is exhausted
    entities: [service]
    prior: 2
    required: [[pool_wait, pool_timeout]]
    expected: {<<: *slow, pool_wait: 0.95, self_time: 0.3, errors: 0.6, call_errors: 0.6, error_logs: 0.6}
    why: Requests in {entity} wait for a free connection to {peer}.
    next_steps:
      - traces: Check {peer} for blocked or long transactions that hold connections.
      - signals: If there are none, check {entity} for connections that are not released.
      - Restart {entity} or enlarge the pool as a temporary measure.

  - kind: queueing
    title: Calls to {entity} are delayed in a queue or the network
    required: [[transit, network]]
    expected: {<<: *slow, transit: 0.95, network: 0.6, latency: 0.4, self_time: 0.15}
    why: The additional time passes before {entity} starts a request or after it responds.
    next_steps:
      - signals: Check the accept queue and the worker limit of {entity}.
      - map: Check proxies, packet loss and round-trip time between {entity} and its callers.

  - kind: slow_dependency
    title: '{entity} responds slowly'
    entities: [database, queue, external]
    required: [[lock_errors, held_locks, in_progress, timed_out_calls, call_latency, latency, critical_path]]
    expected: {self_time: 0.8, errors: 0.1, call_errors: 0.4, own_errors: 0.2, error_origin: 0.2}
    contradicting: [access_errors] # a pool reports refused credentials as a timeout
    why: Calls wait for responses from {entity}.

  - kind: unavailable_dependency
    title: '{entity} is unavailable'
    entities: [database, queue, external]
    required: [[connection_limit, memory_limit, read_only, failed_calls, unreachable, unroutable, call_errors, errors, unanswered, error_origin, silence]]
    expected: {own_errors: 0.8, unanswered: 0.5, latency: 0.3, call_latency: 0.3, self_time: 0.7, critical_path: 0.7, traffic_down: 0.4}
    why: 'Calls to {entity} fail.'
    next_steps:
      - traces: Check whether {entity} is running and reachable.
      - If no client can use {entity}, fail over to a replica.

  - kind: consumer_lag
    title: Messages for {entity} are backing up
    required: [[lag]]
    expected: {lag: 0.95, latency: 0.5, self_time: 0.5, critical_path: 0.5, traffic_down: 0.4}
    why: Messages arrive faster than they are consumed.
    next_steps:
      - logs: Check for stopped or stalled consumers, and for a message that fails repeatedly.
      - Add consumers or partitions.

  - kind: overload
    title: '{entity} is overloaded'
    required: [[traffic_up], [latency, call_latency, self_time, transit, pool_wait, errors, call_errors]]
    expected: {<<: *slow, traffic_up: 0.95, self_time: 0.7, cpu: 0.7, transit: 0.5, memory: 0.4, pool_wait: 0.4}
    why: '{entity} receives more requests than it can process.'
    next_steps:
      - Add replicas of {entity} or limit the request rate.
      - map: Identify the source of the additional traffic.

  - kind: retry_storm
    title: '{entity} overloads {peer} with retries'
    entities: [service]
    required: [[more_calls, retries], [short_timeout, errors, own_errors]]
    expected: {<<: *slow, more_calls: 0.95, errors: 0.8, self_time: 0.4, critical_path: 0.4, cpu: 0.4, memory: 0.2}
    why: The retries of {entity} multiply the load on {peer}, so that more calls time out.
    next_steps:
      - traces: Limit the retries of {entity}, and add exponential backoff with jitter.
      - traces: Check that the timeout in {entity} exceeds the normal latency of {peer}.

  - kind: changed_code_path
    title: Requests take a different code path in {entity}
    entities: [service]
    required: [[code_path, more_calls]]
    expected: {code_path: 0.95, self_time: 0.4, error_logs: 0.3}
    contradicting: [lost_context, cpu]
    why: '{entity} skips or adds steps compared with its usual requests.'
    next_steps:
      - comparison: Compare a trace of {entity} with one from before the incident.
      - traces: Check feature flags, early returns and handled exceptions where the traces diverge.

  - kind: lost_context
    title: '{entity} does not propagate trace context'
    entities: [service]
    required: [[lost_context]]
    expected: {lost_context: 0.95, code_path: 0.6, self_time: 0.3}
    why: The calls of {entity} have no trace context, so its callees start new traces.
    next_steps:
      - traces: Check the propagators of {entity} and any proxy that could remove the traceparent header.

  - kind: dns_failure
    title: 'DNS lookups fail: {entity}'
    required: [[dns_errors]]
    contradicting: [silence] # service discovery removes the name of a stopped service
    why: DNS lookups fail, so the calls are never sent.
    next_steps:
      - logs: Check that the resolver is running and reachable, and whether it answers for other names.
      - traces: Check that the name is spelled correctly and that its record exists.

  - kind: tls_failure
    title: TLS connections to {entity} fail
    required: [[expired_certificate, tls_errors]]
    why: The TLS handshake fails, so the calls are never sent.
    next_steps:
      - logs: Check the certificate of {entity}. Compare its expiry, names and issuer with what the caller trusts.

  - kind: rate_limited
    title: Calls to {entity} are rate limited
    required: [[proxy_limit, rate_limit_errors]]
    why: Calls are rejected because they exceed a rate limit or a quota.
    next_steps:
      - signals: Check whether the limit of {entity} was lowered, or its callers send more.
      - Make the callers back off, or raise the limit.

  - kind: access_denied
    title: '{entity} denies access'
    entities: [database, queue, external]
    required: [[access_errors]]
    why: '{entity} responds, but refuses the credentials or the permissions of the calls.'
    next_steps:
      - traces: Check whether the credentials for {entity} have changed. A password, key or account may also have expired, or have lost a permission.

  # A state that explains another contradicts it, so that the most specific one is reported.
  - kind: crash_loop
    title: '{entity} is in a crash loop'
    required: [[crash_loop]]
    contradicting: [oom_kills, out_of_memory, full_disk, disk_full, failed_probes]
    why: The containers of {entity} exit and are restarted repeatedly.
    next_steps:
      - logs: Read the exit code with kubectl describe pod, and the last logs with kubectl logs --previous.
      - signals: Check the latest changes to the image, configuration and secrets of {entity}.

  - kind: image_pull
    title: The image of {entity} cannot be pulled
    required: [[image_pull]]
    why: Pods of {entity} do not start because their image is unavailable.
    next_steps:
      - logs: Check that the image and its tag exist, and that the pull secret is valid for the registry.

  - kind: unschedulable
    title: Pods of {entity} cannot be scheduled
    required: [[unschedulable]]
    why: No node satisfies the requirements of the pods of {entity}.
    next_steps:
      - logs: Compare the requests, affinities, tolerations and volume claims of {entity} with the nodes.
      - logs: Check whether the cluster autoscaler has reached a limit.

  - kind: failing_probe
    title: The health probes of {entity} fail
    required: [[failed_probes]]
    contradicting: [oom_kills, out_of_memory, full_disk]
    why: Kubernetes sends no traffic to pods that fail their probes, or restarts them.
    next_steps:
      - logs: Check the path, port and timeout of the probe, and the dependencies that it tests.

  - kind: missing_replicas
    title: Replicas of {entity} are missing
    required: [[missing_replicas, pending_pods]]
    contradicting: [crash_loop, oom_kills, image_pull, unschedulable, failed_probes, full_disk]
    why: '{entity} has fewer available replicas than it should have.'
    next_steps:
      - logs: Read the events of {entity} and of its pods with kubectl describe.
      - logs: Check for an exhausted resource quota, a missing volume or secret, and a stalled rollout.

  - kind: node_not_ready
    title: Node {entity} is not ready
    required: [[node_not_ready]]
    why: The kubelet of {entity} reports a fault or has stopped reporting.
    next_steps:
      - logs: Read the conditions with kubectl describe node {entity}, and check its kubelet, container runtime and network.
      - Drain and replace {entity} if it does not recover.

  - kind: failed_job
    title: CronJob {entity} fails
    required: [[failed_job, missed_job]]
    contradicting: [oom_kills, image_pull, unschedulable]
    why: The last scheduled run of {entity} did not succeed.
    next_steps:
      - logs: Read the events of {entity} with kubectl describe cronjob, and the logs of its last Job.

  - kind: replication_lag
    title: Replication of {entity} has fallen behind
    required: [[replication_lag, broken_replication]]
    contradicting: [unreachable, full_disk, lock_errors]
    why: A replica does not apply the changes of its primary in time. Its reads are stale, and a failover may lose data.
    next_steps:
      - logs: Read the replication status and the log of the replica.
      - signals: Check for bulk writes on the primary, and for long queries or a slow disk on the replica.

  - kind: failing_check
    title: The uptime check of {entity} fails
    required: [[failed_checks, failed_scrapes]]
    contradicting: [crash_loop, oom_kills, image_pull, unschedulable, pending_pods, failed_probes, missing_replicas, node_not_ready,
      full_disk, filling_disk, expired_certificate, unreachable, error_origin, own_errors, unanswered, silence]
    why: '{entity} does not answer its check successfully.'
    next_steps:
      - Request the checked address from another network, to distinguish a fault of {entity} from one of the checker.
      - Check the load balancer, DNS record and certificate of {entity}.

  - kind: bad_deploy
    title: Version {version} of {entity} is faulty
    trigger: true
    required: [[new_version]]
    expected: {some_instances: 0.5, new_config: 0.5}
    why: The fault is in version {version} of {entity}.
    next_steps:
      - signals: Roll back {entity}. Then review the changes in version {version}.

  - kind: bad_config
    title: A configuration change of {entity} is faulty
    trigger: true
    required: [[new_config]]
    expected: {some_instances: 0.3}
    why: The fault came with a change to the configuration or feature flags of {entity}.
    next_steps:
      - signals: Revert the configuration or flag change of {entity}.

  - kind: bad_instance
    title: Instance {instance} of {entity} is {condition}
    trigger: true
    required: [[some_instances]]
    contradicting: [new_version, one_node]
    why: The fault is specific to {instance}, since the other instances of {entity} are healthy.
    next_steps:
      - Remove {instance} from load balancing. Then restart or replace it.

  - kind: bad_node
    title: Node {node} is faulty
    trigger: true
    required: [[one_node]]
    expected: {some_instances: 0.7}
    why: The affected instances all run on {node}.
    next_steps:
      - signals: Cordon and drain {node}, then check its CPU, memory, disk and network.
