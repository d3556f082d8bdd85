# The collector.yaml of an application is merged into this file.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: "collector:4317"}
      http: {endpoint: "collector:4318"}
exporters:
  otlp_grpc:
    endpoint: unix:///srv/run/otlp.sock
    tls: {insecure: true}
    compression: none
    timeout: 30s
service:
  pipelines:
    traces: {receivers: [otlp], exporters: [otlp_grpc]}
    metrics: {receivers: [otlp], exporters: [otlp_grpc]}
    logs: {receivers: [otlp], exporters: [otlp_grpc]}
