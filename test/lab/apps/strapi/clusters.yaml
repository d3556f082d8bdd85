resources:
  - "@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
    name: strapi
    type: STRICT_DNS
    dns_lookup_family: V4_ONLY
    common_lb_config: {healthy_panic_threshold: {value: 0}}
    health_checks:
      - timeout: 5s
        interval: 10s
        no_traffic_interval: 10s
        healthy_threshold: 1
        unhealthy_threshold: 2
        http_health_check: {path: /_health, expected_statuses: [{start: 200, end: 300}]}
        reuse_connection: false
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http_protocol_options: {}}
        # Node.js closes idle connections after 5 seconds.
        common_http_protocol_options: {idle_timeout: 3s}
    load_assignment:
      cluster_name: strapi
      endpoints:
        - lb_endpoints:
            - endpoint: {address: {socket_address: {address: cms-1, port_value: 1337}}}
            - endpoint: {address: {socket_address: {address: cms-2, port_value: 1337}}}
  - "@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
    name: meilisearch
    type: STRICT_DNS
    dns_lookup_family: V4_ONLY
    load_assignment:
      cluster_name: meilisearch
      endpoints:
        - lb_endpoints:
            - endpoint: {address: {socket_address: {address: search, port_value: 7700}}}
