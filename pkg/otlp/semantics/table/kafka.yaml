# Kafka 4.3.2, as the OpenTelemetry Java agent 2.34.0 reports it. The exporters of Kafka are in stores.yaml.
source: https://github.com/open-telemetry/opentelemetry-java-instrumentation
metrics:
  # Clients. A topic whose name has dots is reported twice, once with underscores, so the lag has no sum and no subject.
  - {names: [kafka.consumer.records_lag, kafka.consumer.records_lag_max], class: lag, min_change: 100}
  - {names: [kafka.producer.request_latency_avg, kafka.consumer.commit_latency_avg], class: latency, unit: ms, client: true}
  - names: [kafka.producer.record_error_total, kafka.producer.failed_authentication_total, kafka.consumer.failed_authentication_total]
    class: errors
    client: true
    min_change: 0.1
  - names: [kafka.producer.produce_throttle_time_avg, kafka.producer.record_queue_time_avg,
      kafka.consumer.fetch_throttle_time_avg, kafka.consumer.time_between_poll_avg]
    class: unknown
    unit: ms
    harmful: up
    indirect: true
  - names: [kafka.producer.record_retry_total, kafka.producer.buffer_exhausted_total, kafka.consumer.rebalance_total, kafka.consumer.last_poll_seconds_ago]
    class: unknown
    harmful: up
    indirect: true
  - {names: [kafka.producer.record_send_total, kafka.consumer.records_consumed_total], class: unknown}
  # A fetch waits for records, so its latency is highest for an idle topic. The prefixes are narrow because other
  # libraries also begin their names with kafka.consumer and kafka.producer.
  - class: ignored
    names: [kafka.consumer.assigned_partitions, kafka.consumer.bytes_consumed_*, kafka.consumer.commit_latency_max, kafka.consumer.commit_rate,
      kafka.consumer.commit_sync_*, kafka.consumer.commit_total, kafka.consumer.committed_time_*, kafka.consumer.connection_*,
      kafka.consumer.failed_authentication_rate, kafka.consumer.failed_reauthentication_*, kafka.consumer.failed_rebalance_*,
      kafka.consumer.fetch_latency_*, kafka.consumer.fetch_rate, kafka.consumer.fetch_size_*, kafka.consumer.fetch_throttle_*,
      kafka.consumer.fetch_total, kafka.consumer.heartbeat_*, kafka.consumer.incoming_byte_*, kafka.consumer.io_*, kafka.consumer.join_*,
      kafka.consumer.last_heartbeat_*, kafka.consumer.last_rebalance_*, kafka.consumer.network_io_*, kafka.consumer.outgoing_byte_*,
      kafka.consumer.partition_assigned_*, kafka.consumer.partition_lost_*, kafka.consumer.partition_revoked_*, kafka.consumer.poll_idle_*,
      kafka.consumer.rebalance_*, kafka.consumer.records_consumed_rate, kafka.consumer.records_lag_avg, kafka.consumer.records_lead,
      kafka.consumer.records_lead_*, kafka.consumer.records_per_request_avg, kafka.consumer.request_*, kafka.consumer.response_*,
      kafka.consumer.select_*, kafka.consumer.successful_*, kafka.consumer.sync_*, kafka.consumer.time_between_poll_max]
  - class: ignored
    names: [kafka.producer.batch_*, kafka.producer.buffer_*, kafka.producer.bufferpool_*, kafka.producer.byte_*, kafka.producer.compression_*,
      kafka.producer.connection_*, kafka.producer.failed_authentication_rate, kafka.producer.failed_reauthentication_*, kafka.producer.flush_time_*,
      kafka.producer.incoming_byte_*, kafka.producer.io_*, kafka.producer.metadata_*, kafka.producer.network_io_*, kafka.producer.outgoing_byte_*,
      kafka.producer.produce_throttle_*, kafka.producer.record_*, kafka.producer.records_per_request_avg, kafka.producer.request_*,
      kafka.producer.requests_in_flight, kafka.producer.response_*, kafka.producer.select_*, kafka.producer.successful_*, kafka.producer.txn_*,
      kafka.producer.waiting_threads]

  # Brokers.
  - {names: [kafka.request.count], class: traffic}
  - {names: [kafka.request.failed], class: errors, min_change: 0.1}
  - {names: [kafka.request.time.50p], class: latency, quantile: 0.5, ignore: &fetches {type: Fetch.*}}
  - {names: [kafka.request.time.99p], class: latency, quantile: 0.99, ignore: *fetches}
  # kafka.lag.max is the lag of replicas, and not of consumers.
  - names: [kafka.request.queue, kafka.lag.max, kafka.partition.offline, kafka.partition.underReplicated, kafka.logs.flush.time.99p]
    class: unknown
    harmful: up
    indirect: true
  - class: ignored
    names: [kafka.controller.active.count, kafka.isr.operation.count, kafka.leaderElection.*, kafka.logs.flush.*, kafka.message.count,
      kafka.network.io, kafka.purgatory.size, kafka.request.time.total]

  # Kafka Connect. A status has one series for each state, with the value 1 for the current state.
  - names: [kafka.connect.connector.status, kafka.connect.task.status]
    class: unknown
    harmful: up
    ignore: {kafka.connect.connector.state: running, kafka.connect.task.state: running}
  - {names: [kafka.connect.task.error.record.failure.count], class: errors, min_change: 0.1}
  - {names: [kafka.connect.source.record.active.count], class: lag, min_change: 100}
  - class: ignored
    names: [kafka.connect.source.poll.*, kafka.connect.source.record.*, kafka.connect.task.batch.*, kafka.connect.task.error.*,
      kafka.connect.task.offset.*, kafka.connect.task.running.ratio, kafka.connect.worker.*]
