node: {id: guide, cluster: envoy}
admin:
  address: {socket_address: {address: $ADDRESS, port_value: 9901}}
dynamic_resources:
  cds_config: {path_config_source: {path: /srv/data/clusters.yaml}}

static_resources:
  listeners:
    - name: http
      address: {socket_address: {address: $ADDRESS, port_value: 80}}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: ingress_http
                use_remote_address: true
                route_config:
                  validate_clusters: false
                  virtual_hosts:
                    - name: guide
                      domains: [guide]
                      retry_policy: {retry_on: connect-failure}
                      routes:
                        - {match: {prefix: /indexes/}, route: {cluster: meilisearch}}
                        - {match: {prefix: /}, route: {cluster: strapi}}
                http_filters:
                  - name: envoy.filters.http.router
                    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
                tracing:
                  spawn_upstream_span: true
                  provider:
                    name: envoy.tracers.opentelemetry
                    typed_config:
                      "@type": type.googleapis.com/envoy.config.trace.v3.OpenTelemetryConfig
                      grpc_service: {envoy_grpc: {cluster_name: collector}}
                      service_name: envoy
                      resource_detectors:
                        - name: envoy.tracers.opentelemetry.resource_detectors.environment
                          typed_config:
                            "@type": type.googleapis.com/envoy.extensions.tracers.opentelemetry.resource_detectors.v3.EnvironmentResourceDetectorConfig
                access_log:
                  - name: envoy.access_loggers.open_telemetry
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.access_loggers.open_telemetry.v3.OpenTelemetryAccessLogConfig
                      log_name: access
                      grpc_service: {envoy_grpc: {cluster_name: collector}}
                      resource_attributes:
                        values:
                          - {key: service.name, value: {string_value: envoy}}
                          - {key: host.name, value: {string_value: guide}}
                      body:
                        string_value: >-
                          "%REQ(:METHOD)% %REQ(:PATH)% %PROTOCOL%" %RESPONSE_CODE% %RESPONSE_FLAGS% %RESPONSE_CODE_DETAILS%
                          %BYTES_RECEIVED% %BYTES_SENT% %DURATION% "%REQ(:AUTHORITY)%" "%UPSTREAM_HOST%" %UPSTREAM_CLUSTER%

  clusters:
    - name: collector
      type: STRICT_DNS
      dns_lookup_family: V4_ONLY
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: {http2_protocol_options: {}}
      load_assignment:
        cluster_name: collector
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: collector, port_value: 4317}}}
