# Collector equivalent of `triflow ingestion`: acknowledges after writing to a persistent queue.
extensions:
  file_storage:
    directory: ${env:DATA}
    fsync: true
receivers:
  otlp:
    protocols:
      grpc:
        endpoint: ${env:OTLP_LISTEN}
        max_recv_msg_size_mib: 64
exporters:
  otlp:
    endpoint: ${env:OTLP_SINK}
    compression: none
    tls:
      insecure: true
    sending_queue:
      storage: file_storage
      queue_size: 100000
service:
  extensions: [file_storage]
  telemetry:
    metrics:
      level: none
  pipelines:
    traces:
      receivers: [otlp]
      exporters: [otlp]
