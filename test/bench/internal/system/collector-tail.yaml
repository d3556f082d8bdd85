# Collector with tail sampling. The benchmark imports the same policies into `triflow all`.
receivers:
  otlp:
    protocols:
      grpc:
        endpoint: ${env:OTLP_LISTEN}
        max_recv_msg_size_mib: 64
processors:
  tail_sampling:
    decision_wait: 6s
    num_traces: 2000000
    policies:
      - name: errors
        type: status_code
        status_code:
          status_codes: [ERROR]
      - name: slow
        type: latency
        latency:
          threshold_ms: 5000
      - name: marked
        type: string_attribute
        string_attribute:
          key: bench.keep
          values: ["yes"]
      - name: share
        type: probabilistic
        probabilistic:
          sampling_percentage: 10
exporters:
  otlp:
    endpoint: ${env:OTLP_SINK}
    compression: none
    tls:
      insecure: true
service:
  telemetry:
    metrics:
      level: none
  pipelines:
    traces:
      receivers: [otlp]
      processors: [tail_sampling]
      exporters: [otlp]
