# Collector with the ClickHouse exporter, at the settings that its README recommends.
receivers:
  otlp:
    protocols:
      http:
        endpoint: ${env:OTLP_LISTEN}
exporters:
  clickhouse:
    endpoint: CLICKHOUSE_URL
    timeout: 1m # a retry after the default of 5s would insert a batch twice
    sending_queue:
      num_consumers: 10
      block_on_overflow: true
      batch:
        min_size: BATCH_SPANS
        flush_timeout: 5s
service:
  telemetry:
    metrics:
      level: none
  pipelines:
    traces:
      receivers: [otlp]
      exporters: [clickhouse]
