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
  # Older exporters report the age of the last replayed transaction, which also grows while the primary
  # is idle. Those that have pg_replication_last_replay_seconds report a lag of 0 in that case.
  - source: *pg
    names: [pg_replication_lag_seconds, pg_replication_lag]
    class: unknown
    harmful: up
    unit: s
    min_change: 30
    indirect: true
    exporter: postgresql
    subject: *server
    states:
      - {symptom: replication_lag, above: 60, for: 5m, unless_idle: true, unless: &applyDelay pg_settings_recovery_min_apply_delay_seconds, on: []}
      - {symptom: replication_lag, above: 60, for: 5m, during: no_replay, unless: *applyDelay, on: []}
  - {source: *pg, names: [pg_replication_last_replay_seconds], class: status, exporter: postgresql, subject: *server, states: [{symptom: no_replay, above: 60}]}
  - {source: *pg, names: [*applyDelay], class: status, exporter: postgresql, subject: *server}
  - source: *pg
    names: [pg_stat_replication_pg_wal_lsn_diff]
    class: status
    exporter: postgresql
    subject: *server
    states: &bytesBehind [{symptom: replication_lag, above: 1073741824, for: 5m}]
  # Only the lock of ALTER TABLE, LOCK TABLE and similar statements blocks reads.
  - source: *pg
    names: [pg_locks_count]
    class: unknown
    harmful: up
    min_change: 0.5
    indirect: true
    locks: true
    ignore: {mode: '(?i)(accessshare|rowshare|rowexclusive|shareupdateexclusive|share|sharerowexclusive|exclusive|siread)lock'}
    exporter: postgresql
    subject: *server
  # Sequential scans, as after the loss of an index, return many more rows.
  - {source: *pg, names: [pg_stat_database_tup_returned], class: unknown, harmful: up, counter: true, min_change: 10000, indirect: true, exporter: postgresql, subject: *server}
  - source: *pg
    names: [pg_stat_database_numbackends]
    class: pool
    indirect: true
    sum: true
    min_change: 10
    exporter: postgresql
    subject: *server
  - source: *pg
    names: [pg_stat_activity_count]
    class: pool
    indirect: true
    in_progress: true
    min_change: 10
    ignore: {state: idle.*|disabled|fastpath.*|unknown}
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
  - source: *pgReceiver
    names: [postgresql.wal.delay, postgresql.wal.lag]
    class: status
    states: &secondsBehind [{symptom: replication_lag, above: 30, for: 5m}]
  - {source: *pgReceiver, names: [postgresql.replication.data_delay], class: status, states: *bytesBehind}
  - {source: *pgReceiver, names: [postgresql.*], class: ignored}

  # PgBouncer is a service of its own. pgbouncer_up stays 1 without PostgreSQL.
  - {source: &pgbouncer 'https://github.com/prometheus-community/pgbouncer_exporter', names: [pgbouncer_up], class: status, states: *unreachable}
  - {source: *pgbouncer, names: [pgbouncer_pools_client_waiting_connections], class: pool, min_change: 1}
  - {source: *pgbouncer, names: [pgbouncer_pools_client_maxwait_seconds], class: pool, unit: s, min_change: 1}
  - {source: *pgbouncer, names: [pgbouncer_pools_server_active_connections], class: pool, indirect: true}
  - {source: *pgbouncer, names: [pgbouncer_*], class: ignored}

  # MySQL.
  - {source: &mysql 'https://github.com/prometheus/mysqld_exporter', names: [mysql_up], class: status, exporter: mysql, states: *unreachable}
  - {source: *mysql, names: [mysql_global_status_questions], class: traffic, heartbeat: true, counter: true, exporter: mysql}
  - {source: *mysql, names: [mysql_global_status_connection_errors_total], class: errors, min_change: 0.1, exporter: mysql}
  - {source: *mysql, names: [mysql_global_status_threads_connected], class: pool, indirect: true, min_change: 10, exporter: mysql}
  - {source: *mysql, names: [mysql_global_status_threads_running], class: pool, indirect: true, in_progress: true, min_change: 10, exporter: mysql}
  - {source: *mysql, names: [mysql_global_status_slow_queries], class: unknown, harmful: up, counter: true, indirect: true, min_change: 0.1, exporter: mysql}
  - source: *mysql
    names: [mysql_global_status_innodb_row_lock_waits]
    class: unknown
    harmful: up
    counter: true
    indirect: true
    locks: true
    min_change: 0.1
    exporter: mysql
  - source: *mysql
    names: [mysql_slave_status_seconds_behind_master, mysql_slave_status_seconds_behind_source]
    class: unknown
    harmful: up
    unit: s
    min_change: 30
    indirect: true
    exporter: mysql
    states: # a replica may be delayed on purpose
      - {symptom: replication_lag, above: 30, for: 5m, unless: mysql_slave_status_sql_delay}
      - {symptom: replication_lag, above: 30, for: 5m, minus: mysql_slave_status_sql_delay}
  - {source: *mysql, names: [mysql_slave_status_sql_delay], class: status, exporter: mysql}
  - source: *mysql
    names: [mysql_slave_status_slave_io_running, mysql_slave_status_slave_sql_running, mysql_slave_status_replica_io_running, mysql_slave_status_replica_sql_running]
    class: status
    exporter: mysql
    states: &notReplicating [{symptom: broken_replication, below: 1, for: 5m}]
  - source: *mysql
    class: ignored
    names: [mysql_global_*, mysql_info_schema_*, mysql_perf_schema_*, mysql_slave_*, mysql_exporter_*, mysql_version_info, mysql_transaction_isolation, mysqld_exporter_*]
  - source: &mysqlReceiver https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/mysqlreceiver
    names: [mysql.replica.time_behind_source]
    class: status
    states:
      - {symptom: replication_lag, above: 30, for: 5m, unless: mysql.replica.sql_delay}
      - {symptom: replication_lag, above: 30, for: 5m, minus: mysql.replica.sql_delay}
  - {source: *mysqlReceiver, names: [mysql.replica.sql_delay], class: status}

  # MongoDB. The exporter reports the lag only with --compatible-mode. An arbiter has no data.
  - {source: &mongodb 'https://github.com/percona/mongodb_exporter', names: [mongodb_up], class: status, exporter: mongodb, states: *unreachable}
  - source: *mongodb
    names: [mongodb_mongod_replset_member_replication_lag]
    class: status
    exporter: mongodb
    ignore: {state: 'ARBITER|STARTUP2?'}
    states: *secondsBehind
  - {source: *mongodb, names: [mongodb_mongod_replset_*, mongodb_rs_*], class: ignored}

  # Redis.
  - {source: &redis 'https://github.com/oliver006/redis_exporter', names: [redis_up], class: status, exporter: redis, subject: &addr {address: [addr]}, states: *unreachable}
  - {source: *redis, names: [redis_commands_processed_total], class: traffic, heartbeat: true, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_rejected_connections_total, redis_commands_rejected_calls_total], class: errors, sum: true, min_change: 0.1, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_memory_used_bytes], class: memory, heartbeat: true, unit: By, min_change: 1048576, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_cpu_user_seconds_total, redis_cpu_sys_seconds_total], class: cpu, unit: s, min_change: 0.1, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_evicted_keys_total], class: memory, indirect: true, min_change: 1, exporter: redis, subject: *addr}
  - {source: *redis, names: [redis_connected_clients], class: pool, indirect: true, min_change: 10, exporter: redis, subject: *addr}
  # A replica acknowledges every second, also while the primary is idle.
  - {source: *redis, names: [redis_connected_slave_lag_seconds], class: status, exporter: redis, subject: *addr, ignore: {slave_state: wait_bgsave|send_bulk}, states: *secondsBehind}
  - {source: *redis, names: [redis_master_link_up], class: status, exporter: redis, subject: *addr, states: *notReplicating}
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
  # Further details in redis_exporter 1.99.0 with Redis 8.8.0.
  - {source: *redis, names: [redis_acl_access_denied_auth_total], class: unknown, harmful: up, indirect: true, exporter: redis}
  - source: *redis
    class: ignored
    names: [redis_acl_*, redis_active_clients, redis_async_loading, redis_client_output_buffer_*, redis_client_processing_*,
      redis_client_query_buffer_*, redis_commands_slowlog_*, redis_configured_hz, redis_current_eviction_*, redis_eventloop_*,
      redis_evicted_clients_total, redis_evicted_scripts_total, redis_eviction_exceeded_*, redis_expire_cycle_*, redis_hz,
      redis_instantaneous_eventloop_*, redis_lazyfreed_objects, redis_max_clients, redis_number_of_*, redis_pubsubshard_channels,
      redis_reply_buffer_*, redis_watching_clients]
  - source: &redisReceiver https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/receiver/redisreceiver
    names: [redis.memory.rss]
    class: memory
    min_change: 1048576
  - {source: *redisReceiver, names: [redis.connections.rejected], class: errors, min_change: 0.1}
  - {source: *redisReceiver, names: [redis.clients.*, redis.keys.*, redis.changes_since_last_save, redis.latest_fork, redis.slaves.connected, redis.uptime, redis.replication.*], class: ignored}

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

  # NATS. All series are gauges, and the Helm chart replaces their prefixes by nats. The backlog of a
  # consumer has two parts: undelivered messages if it is down, and unacknowledged ones if it is blocked.
  - source: &nats https://github.com/nats-io/prometheus-nats-exporter
    names: [jetstream_consumer_num_pending, jetstream_consumer_num_ack_pending, nats_consumer_num_pending, nats_consumer_num_ack_pending]
    class: lag
    min_change: 10
    ignore: {is_consumer_leader: 'false'}
    exporter: nats
  # The NATS exporter has no metric for its connection, and gnatsd_varz_* keep their last values.
  - source: *nats
    names: [jetstream_server_total_streams, jetstream_server_total_consumers, jetstream_server_total_messages,
      nats_server_total_streams, nats_server_total_consumers, nats_server_total_messages]
    class: status
    heartbeat: true
    exporter: nats
  - {source: *nats, names: [gnatsd_varz_in_msgs, nats_varz_in_msgs], class: traffic, counter: true, exporter: nats}
  - {source: *nats, names: [gnatsd_varz_mem, nats_varz_mem], class: memory, unit: By, min_change: 1048576, exporter: nats}
  - {source: *nats, names: [gnatsd_varz_slow_consumers, nats_varz_slow_consumers], class: unknown, harmful: up, counter: true, indirect: true, exporter: nats}
  - source: *nats
    class: ignored
    names: [gnatsd_*, jetstream_account_*, jetstream_consumer_*, jetstream_server_*, jetstream_stream_*,
      nats_account_*, nats_connz_*, nats_consumer_*, nats_server_*, nats_stream_*, nats_varz_*]
