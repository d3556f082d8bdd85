# The semantic conventions, with the deprecated names that instrumentations still send.
# A label stands for all of its spellings in pkg/otlp/semconv.
# docs/how-to/knowledge-base.md#telling-triflow-what-a-metric-means describes the format of these files.
source: https://opentelemetry.io/docs/specs/semconv/
metrics:
  # Requests. A 4xx response is the mistake of the caller, and a cancellation is no failure.
  - names: [http.server.request.duration, http.server.duration]
    class: latency
    failed: &http
      http.response.status_code: 5..
      error.type: '[^4].*'
    ignore:
      http.route: &probes '(/api|/actuator|/-|/q)?/(health|healthz|healthy|healthcheck|ready|readyz|readiness|live|livez|liveness|ping|metrics|prometheus)(/.*)?'
      url.path: *probes
      http.response.status_code: '101'
  - names: [http.client.request.duration, http.client.duration]
    class: latency
    client: true
    failed: *http
    subject: &peer {peer: [server.service.name]}
  - names: [rpc.server.call.duration, rpc.server.duration]
    class: latency
    failed: &rpc
      rpc.status_code: '(?i)2|4|12|13|14|15|UNKNOWN|DEADLINE_?EXCEEDED|UNIMPLEMENTED|INTERNAL|UNAVAILABLE|DATA_?LOSS'
    ignore: &grpcHealth {rpc.service: grpc\.health\..*, rpc.method: grpc\.health\..*}
  - {names: [rpc.client.call.duration, rpc.client.duration], class: latency, client: true, failed: *rpc, ignore: *grpcHealth, subject: *peer}
  - names: [db.client.operation.duration]
    class: latency
    client: true
    failed: &anyError {error.type: .+}
    ignore: {db.operation.name: '(?i)BL?[LRZ]?M?POP.*|BLMOVE|XREAD.*|WAIT|P?SUBSCRIBE|LISTEN'}
    subject: *peer
  - {names: [messaging.process.duration, faas.invoke_duration], class: latency, failed: *anyError}
  - names: [messaging.client.operation.duration, messaging.publish.duration]
    class: latency
    client: true
    failed: *anyError
    ignore: {messaging.operation.type: receive, messaging.operation.name: '(?i)receive|poll|fetch'}
  - {names: [dns.lookup.duration], class: network, min_change: 0.1}
  - {names: [faas.invocations], class: traffic}
  - {names: [faas.errors, faas.timeouts], class: errors}

  # Generative AI. The time to the first token and the token counts depend on the prompt.
  - {names: [gen_ai.client.operation.duration], class: latency, client: true, failed: *http}
  - {names: [gen_ai.server.request.duration], class: latency, failed: *http}
  - names: [gen_ai.client.operation.time_to_first_chunk, gen_ai.client.operation.time_per_output_chunk,
      gen_ai.server.time_to_first_token, gen_ai.server.time_per_output_token]
    class: unknown
    harmful: up
    indirect: true
  - {names: [gen_ai.*], class: ignored}

  # Connection pools.
  - names: [db.client.connection.pending_requests, db.client.connections.pending_requests, kestrel.queued_requests, kestrel.queued_connections]
    class: pool
    min_change: 1
  - {names: [db.client.connection.wait_time, db.client.connections.wait_time, db.client.connection.timeouts, db.client.connections.timeouts], class: pool}
  - {names: [db.client.connection.count, db.client.connections.usage], class: pool, indirect: true, ignore: {state: idle, db.client.connection.state: idle}}
  - names: [db.client.connection.create_time, db.client.connections.create_time, db.client.connection.use_time, db.client.connections.use_time]
    class: pool
    indirect: true

  # Runtimes.
  - names: [process.cpu.time, jvm.cpu.time, dotnet.process.cpu.time]
    class: cpu
    unit: s
    min_change: 0.02
    sum: true
    ignore: {state: wait, cpu.mode: wait|iowait}
  - {names: [process.cpu.utilization, jvm.cpu.recent_utilization], class: cpu, capacity: 1}
  - {names: [nodejs.eventloop.utilization], class: cpu, capacity: 1, min_change: 0.1}
  - names: [nodejs.eventloop.delay.mean, nodejs.eventloop.delay.p50, nodejs.eventloop.delay.p90, nodejs.eventloop.delay.p99,
      nodejs.eventloop.delay.max, go.schedule.duration, dotnet.thread_pool.queue.length]
    class: cpu
    indirect: true
  - {names: [jvm.system.cpu.utilization], class: cpu, capacity: 1, scope: system}
  - {names: [process.memory.usage, dotnet.process.memory.working_set, faas.mem_usage], class: memory, unit: By, min_change: &memory 1048576}
  - {names: [process.memory.utilization], class: memory}
  - names: [jvm.memory.used, jvm.memory.used_after_last_gc, go.memory.used, v8js.memory.heap.used, dotnet.gc.last_collection.heap.size]
    class: memory
    unit: By
    min_change: *memory
    sum: true
  - names: [jvm.gc.duration, v8js.gc.duration, dotnet.gc.pause.time, go.memory.gc.pause.duration, process.paging.faults]
    class: memory
    indirect: true
  - {names: [process.disk.io], class: disk, unit: By, min_change: 1048576}
  - {names: [http.server.active_requests], class: unknown, harmful: up, indirect: true, in_progress: true}
  - names: [http.client.active_requests, go.goroutine.count, jvm.thread.count, process.thread.count,
      process.open_file_descriptor.count, process.unix.file_descriptor.count, dotnet.exceptions, dotnet.monitor.lock_contentions]
    class: unknown
    harmful: up
    indirect: true

  - class: ignored
    names: [http.server.request.body.size, http.server.response.body.size, http.client.request.body.size, http.client.response.body.size,
      http.server.request.size, http.server.response.size, http.client.request.size, http.client.response.size,
      http.client.open_connections, http.client.connection.duration,
      rpc.server.request.size, rpc.server.response.size, rpc.server.requests_per_rpc, rpc.server.responses_per_rpc,
      rpc.client.request.size, rpc.client.response.size, rpc.client.requests_per_rpc, rpc.client.responses_per_rpc,
      db.client.connection.limit, db.client.connection.max, db.client.connections.max, db.client.connection.idle.*, db.client.connections.idle.*, db.client.response.returned_rows,
      messaging.receive.*, messaging.publish.messages, messaging.process.messages,
      messaging.client.consumed.messages, messaging.client.sent.messages, messaging.client.published.messages,
      process.memory.virtual, process.uptime, process.context_switches, process.signals_pending, process.network.io, process.disk.operations,
      jvm.buffer.*, jvm.class.*, jvm.cpu.count, jvm.file_descriptor.*, jvm.memory.committed, jvm.memory.init, jvm.memory.limit, jvm.system.cpu.load_1m,
      go.config.*, go.cpu.time, go.memory.*, go.processor.limit, cpython.gc.*,
      dotnet.assembly.count, dotnet.gc.*, dotnet.jit.*, dotnet.process.cpu.count, dotnet.thread_pool.*, dotnet.timer.count,
      aspnetcore.*, kestrel.*, signalr.*,
      nodejs.eventloop.time, nodejs.eventloop.delay.min, nodejs.eventloop.delay.stddev, v8js.*, otel.sdk.*]
