# Databases and brokers, from their Prometheus exporters and from the receivers of the Collector.
# The latency of their commands mixes blocking with ordinary ones, so the spans of clients measure it.
metrics:
  # PostgreSQL.
  - source: &pg https://github.com/prometheus-community/postgres_exporter
    names: [pg_up]
    class: status
    exporter: postgresql
    subject: &server {address: [server]}
    states: &unreachable [{symptom: unreachable, below: 1, for: 1m}]
  - {source: *pg, names: [pg_stat_database_xact_commit], class: traffic, heartbeat: true, counter: true, sum: true, exporter: postgresql, subject: *server}
  - {source: *pg, names: [pg_stat_database_deadlocks], class: errors, counter: true, min_change: 0.1, exporter: postgresql, subject: *server}
  - {source: *pg, names: [pg_replication_lag_seconds, pg_replication_lag], class: unknown, harmful: up, unit: s, min_change: 30, indirect: true, exporter: postgresql, subject: *server}
  - source: *pg
    names: [pg_stat_database_numbackends, pg_locks_count]
    class: pool
    indirect: true
    sum: true
    min_change: 10
    exporter: postgresql
    subject: *server
  - {source: *pg, names: [pg_stat_activity_max_tx_duration], class: unknown, harmful: up, unit: s, min_change: 10, indirect: true, exporter: postgresql, subject: *server}
  - source: *pg
    class: ignored
    names: [pg_static, pg_database_*, pg_exporter_*, pg_scrape_*, pg_settings_*, pg_stat_*, pg_statio_*, pg_replication_*, pg_roles_*, pg_wal_*, pg_postmaster_*, postgres_exporter_*]
  - source: &pgReceiver https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/postgresqlreceiver
    names: [postgresql.commits]
    class: traffic
  - {source: *pgReceiver, names: [postgresql.deadlocks], class: errors, min_change: 0.1}
  - {source: *pgReceiver, names: [postgresql.backends], class: pool, indirect: true, min_change: 10}
  - {source: *pgReceiver, names: [postgresql.*], class: ignored}

  # MySQL.
  - {source: &mysql 'https://github.com/prometheus/mysqld_exporter', names: [mysql_up], class: status, exporter: mysql, states: *unreachable}
  - {source: *mysql, names: [mysql_global_status_questions], class: traffic, heartbeat: true, counter: true, exporter: mysql}
  - {source: *mysql, names: [mysql_global_status_connection_errors_total], class: errors, min_change: 0.1, exporter: mysql}
  - {source: *mysql, names: [mysql_global_status_threads_connected, mysql_global_status_threads_running], class: pool, indirect: true, min_change: 10, exporter: mysql}
  - source: *mysql
    names: [mysql_global_status_slow_queries, mysql_global_status_innodb_row_lock_waits]
    class: unknown
    harmful: up
    counter: true
    indirect: true
    min_change: 0.1
    exporter: mysql
  - {source: *mysql, names: [mysql_slave_status_seconds_behind_master], class: unknown, harmful: up, unit: s, min_change: 30, indirect: true, exporter: mysql}
  - source: *mysql
    class: ignored
    names: [mysql_global_*, mysql_info_schema_*, mysql_perf_schema_*, mysql_slave_*, mysql_exporter_*, mysql_version_info, mysql_transaction_isolation, mysqld_exporter_*]

  # Redis.
  - {source: &redis 'https://github.com/oliver006/redis_exporter', names: [redis_up], class: status, exporter: redis, subject: &addr {address: [addr]}, states: *unreachable}
  - {source: *redis, names: [redis_commands_processed_total], class: traffic, heartbeat: true, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_rejected_connections_total, redis_commands_rejected_calls_total], class: errors, sum: true, min_change: 0.1, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_memory_used_bytes], class: memory, heartbeat: true, unit: By, min_change: 1048576, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_cpu_user_seconds_total, redis_cpu_sys_seconds_total], class: cpu, unit: s, min_change: 0.1, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_evicted_keys_total], class: memory, indirect: true, min_change: 1, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_connected_clients], class: pool, indirect: true, min_change: 10, exporter: redis, subject: *addr}
  - source: *redis
    class: ignored
    names: [redis_active_defrag_running, redis_allocator_*, redis_aof_*, redis_blocked_clients, redis_client_recent_*, redis_clients_in_timeout_table, redis_cluster_*,
      redis_commands_total, redis_commands_duration_seconds_total, redis_commands_failed_calls_total, redis_commands_latencies_usec, redis_config_*,
      redis_connected_slaves, redis_connected_slave_*, redis_connections_received_total, redis_cpu_*, redis_db_*, redis_defrag_*, redis_dump_payload_sanitizations,
      redis_errors_total, redis_expired_*, redis_exporter_*, redis_instance_info, redis_io_*, redis_keyspace_*, redis_last_*, redis_latency_percentiles_usec,
      redis_latency_spike_*, redis_latest_fork_seconds, redis_lazyfree_*, redis_loading_dump_file, redis_master_*, redis_mem_*, redis_memory_*,
      redis_migrate_cached_sockets_total, redis_module_*, redis_net_*, redis_number_of_cached_scripts, redis_process_id, redis_pubsub_*, redis_rdb_*, redis_repl_*,
      redis_replica_*, redis_replication_backlog_bytes, redis_second_repl_offset, redis_slave_*, redis_slowlog_*, redis_start_time_seconds,
      redis_target_scrape_request_errors_total, redis_total_*, redis_tracking_*, redis_unexpected_error_replies, redis_uptime_in_seconds]
  - source: &redisReceiver https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/redisreceiver
    names: [redis.memory.rss]
    class: memory
    min_change: 1048576
  - {source: *redisReceiver, names: [redis.connections.rejected], class: errors, min_change: 0.1}
  - {source: *redisReceiver, names: [redis.clients.*, redis.keys.*, redis.changes_since_last_save, redis.latest_fork, redis.slaves.connected, redis.uptime, redis.replication.*], class: ignored}

  # The NATS exporter has no metric for its connection, and gnatsd_varz_* keep their last values.
  - source: https://github.com/nats-io/prometheus-nats-exporter
    names: [jetstream_server_total_streams, jetstream_server_total_consumers, jetstream_server_total_messages,
      nats_server_total_streams, nats_server_total_consumers, nats_server_total_messages]
    class: status
    heartbeat: true
    exporter: nats

  # RabbitMQ. During an alarm the broker blocks all publishers.
  - source: &rabbitmq https://github.com/rabbitmq/rabbitmq-server/blob/main/deps/rabbitmq_prometheus/metrics.md
    names: [rabbitmq_alarms_memory_used_watermark]
    class: status
    exporter: rabbitmq
    states: &memoryAlarm [{symptom: memory_alarm, above: 0, for: 30s}]
  - {source: *rabbitmq, names: [rabbitmq_alarms_free_disk_space_watermark], class: status, exporter: rabbitmq, states: &diskAlarm [{symptom: disk_alarm, above: 0, for: 30s}]}
  - source: *rabbitmq
    names: [rabbitmq_queue_messages_ready, rabbitmq_detailed_queue_messages_ready]
    class: lag
    min_change: 10
    exporter: rabbitmq
  - {source: *rabbitmq, names: [rabbitmq_global_messages_received_total], class: traffic, sum: true, exporter: rabbitmq}
  - {source: *rabbitmq, names: [rabbitmq_process_resident_memory_bytes], class: memory, unit: By, min_change: 1048576, exporter: rabbitmq}
  - {source: *rabbitmq, names: [rabbitmq_identity_info], class: ignored, exporter: rabbitmq}
  - source: *rabbitmq
    class: ignored
    names: [erlang_vm_*, erlang_mnesia_*, telemetry_scrape_*, rabbitmq_alarms_*, rabbitmq_auth_*, rabbitmq_build_info, rabbitmq_channel_*, rabbitmq_channels, rabbitmq_channels_*,
      rabbitmq_connection_*, rabbitmq_connections, rabbitmq_connections_*, rabbitmq_consumer_prefetch, rabbitmq_consumers, rabbitmq_detailed_*, rabbitmq_disk_*, rabbitmq_erlang_*,
      rabbitmq_global_*, rabbitmq_io_*, rabbitmq_msg_store_*, rabbitmq_process_*, rabbitmq_queue_*, rabbitmq_queues, rabbitmq_queues_*, rabbitmq_raft_*,
      rabbitmq_resident_memory_limit_bytes, rabbitmq_schema_*]
  - source: &rabbitmqReceiver https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/rabbitmqreceiver
    names: [rabbitmq.message.current]
    class: lag
    min_change: 10
    ignore: {state: unacknowledged}
  - {source: *rabbitmqReceiver, names: [rabbitmq.node.mem_alarm], class: status, states: *memoryAlarm}
  - {source: *rabbitmqReceiver, names: [rabbitmq.node.disk_free_alarm], class: status, states: *diskAlarm}
  - {source: *rabbitmqReceiver, names: [rabbitmq.node.*, rabbitmq.message.*, rabbitmq.consumer.count], class: ignored}

  # Kafka. The Prometheus name kafka_brokers is also that of the receiver.
  - source: &kafka https://github.com/danielqsj/kafka_exporter
    names: [kafka_consumergroup_lag]
    class: lag
    sum: true
    min_change: 100
    exporter: kafka
    subject: &topic {topic: [topic]}
  - {source: *kafka, names: [kafka_brokers], class: status, heartbeat: true, exporter: kafka}
  - source: *kafka
    names: [kafka_topic_partition_under_replicated_partition]
    class: status
    exporter: kafka
    states: [{symptom: missing_replicas, above: 0, for: 15m}]
  - {source: *kafka, names: [kafka_broker_info, kafka_consumergroup_lag_sum, kafka_consumergroup_*, kafka_topic_*, kafka_exporter_*], class: ignored}
  - source: &kafkaReceiver https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/kafkametricsreceiver
    names: [kafka.consumer_group.lag, kafka.consumer_group.lag_sum]
    class: lag
    min_change: 100
    subject: *topic
  - {source: *kafkaReceiver, names: [kafka.consumer_group.*, kafka.partition.*], class: ignored}
