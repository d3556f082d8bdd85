# Proxies and connectors. Their series describe calls to the service behind them.
metrics:
  # Istio. A cancelled gRPC call is reported with status 2, so that is no failure.
  - source: &istio https://istio.io/latest/docs/reference/config/metrics/
    names: [istio_requests_total]
    class: traffic
    client: true
    failed: &istioFailures
      response_code: 5..
      grpc_response_status: 4|12|13|14|15
    subject: &istioEdge
      service: [source_canonical_service, source_workload, source_app]
      namespace: [source_workload_namespace]
      peer: [destination_canonical_service, destination_workload, destination_service_name, destination_app]
      peer_namespace: [destination_workload_namespace, destination_service_namespace]
  - {source: *istio, names: [istio_request_duration_milliseconds], class: latency, unit: ms, client: true, failed: *istioFailures, subject: *istioEdge}
  - source: *istio
    class: ignored
    names: [istio_request_bytes, istio_response_bytes, istio_request_messages_total, istio_response_messages_total, istio_tcp_*, istio_agent_*, istio_build]

  # Envoy.
  - source: &envoy https://www.envoyproxy.io/docs/envoy/latest/configuration/upstream/cluster_manager/cluster_stats
    names: [envoy_cluster_upstream_rq_xx]
    class: traffic
    counter: true
    client: true
    failed: {envoy_response_code_class: '5', response_code_class: 5xx}
    subject: &cluster {peer: [envoy_cluster_name, cluster_name]}
    extract: &clusterName {envoy_cluster_name: &istioCluster 'outbound\|\d+\|[^|]*\|([^;]+);?|(?:http|grpc)route/[^/]+/([^/]+)/.*', cluster_name: *istioCluster}
    ignore: &internal {envoy_cluster_name: &own xds.*|prometheus_stats|agent|sds-grpc|inbound\|.*, cluster_name: *own}
  - {source: *envoy, names: [envoy_cluster_upstream_rq_time], class: latency, unit: ms, client: true, subject: *cluster, extract: *clusterName, ignore: *internal}
  - source: *envoy
    names: [envoy_cluster_upstream_cx_connect_fail, envoy_cluster_upstream_rq_timeout, envoy_cluster_upstream_rq_pending_overflow]
    class: errors
    counter: true
    client: true
    min_change: 0.1
    subject: *cluster
    extract: *clusterName
    ignore: *internal
  - source: &envoyHTTP https://www.envoyproxy.io/docs/envoy/latest/configuration/http/http_conn_man/stats
    names: [envoy_http_downstream_rq_xx]
    class: traffic
    counter: true
    failed: {envoy_response_code_class: '5'}
    ignore: &admin {envoy_http_conn_manager_prefix: admin}
  - {source: *envoyHTTP, names: [envoy_http_downstream_rq_time], class: latency, unit: ms, ignore: *admin}
  # Seen in Envoy 1.40.0. Scanners also send requests that match no route, so these are not errors.
  - {source: *envoyHTTP, names: [envoy_http_no_route], class: unknown, harmful: up, counter: true, indirect: true, ignore: *admin}
  - {source: *envoy, names: [envoy_*], class: ignored}

  # Traefik. A service is named NAME@PROVIDER, or NAMESPACE-NAME-PORT@PROVIDER in Kubernetes.
  - source: &traefik https://doc.traefik.io/traefik/reference/install-configuration/observability/metrics/
    names: [traefik_service_request_duration_seconds]
    class: latency
    unit: s
    client: true
    failed: &code {code: 5..}
    subject: &backend {peer: [exported_service, service]}
    extract: &provider {exported_service: &traefikName '(.+)-\w+@kubernetes.*|(.+)@.+', service: *traefikName}
    ignore: &streams {protocol: websocket|sse, service: .+@internal, exported_service: .+@internal}
  - {source: *traefik, names: [traefik_service_requests_total], class: traffic, client: true, failed: *code, subject: *backend, extract: *provider, ignore: *streams}
  - {source: *traefik, names: [traefik_entrypoint_request_duration_seconds], class: latency, unit: s, failed: *code, ignore: *streams}
  - {source: *traefik, names: [traefik_entrypoint_requests_total], class: traffic, failed: *code, ignore: *streams}
  - {source: *traefik, names: [traefik_*], class: ignored}

  # ingress-nginx.
  - source: &nginx https://kubernetes.github.io/ingress-nginx/user-guide/monitoring/
    names: [nginx_ingress_controller_requests]
    class: traffic
    counter: true
    client: true
    failed: &status {status: 5..}
    subject: &ingress {peer: [exported_service, service], peer_namespace: [exported_namespace, namespace]}
    ignore: &noBackend {status: '101', ingress: '-'}
  - {source: *nginx, names: [nginx_ingress_controller_request_duration_seconds], class: latency, unit: s, client: true, failed: *status, subject: *ingress, ignore: *noBackend}
  - {source: *nginx, names: [nginx_ingress_controller_*], class: ignored}

  # HAProxy. The label proxy names a frontend or a backend. The responses of a backend include the 503 that
  # HAProxy sends when no server is available. Times are averages over the last 1,024 requests.
  - source: &haproxy https://github.com/haproxy/haproxy/tree/master/addons/promex
    names: [haproxy_backend_http_responses_total]
    class: traffic
    client: true
    failed: &codeClass {code: 5xx}
    subject: &haproxyBackend {peer: [proxy]}
  - source: *haproxy
    names: [haproxy_backend_connection_errors_total, haproxy_backend_response_errors_total]
    class: errors
    client: true
    min_change: 0.1
    subject: *haproxyBackend
  - {source: *haproxy, names: [haproxy_backend_response_time_average_seconds], class: latency, unit: s, client: true, subject: *haproxyBackend}
  - {source: *haproxy, names: [haproxy_frontend_http_responses_total], class: traffic, failed: *codeClass}
  - {source: *haproxy, names: [haproxy_*], class: ignored}

  # Caddy. Only the histograms have the status code, and none names the upstream. Without health checks,
  # caddy_reverse_proxy_upstreams_healthy stays 1.
  - source: &caddy https://caddyserver.com/docs/metrics
    names: [caddy_http_request_duration_seconds]
    class: latency
    unit: s
    failed: *code
    ignore: {code: '101', handler: metrics}
  - {source: *caddy, names: [caddy_*], class: ignored}

  # The connectors of the Collector.
  - source: &spanmetrics https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/connector/spanmetricsconnector
    names: [traces.span.metrics.calls]
    class: traffic
    failed: &spanStatus {status.code: STATUS_CODE_ERROR, otel.status_code: ERROR}
    ignore: &outgoing {span.kind: SPAN_KIND_(CLIENT|PRODUCER|INTERNAL)}
    subject: &spanService {service: [service.name]}
  - {source: *spanmetrics, names: [traces.span.metrics.duration], class: latency, failed: *spanStatus, ignore: *outgoing, subject: *spanService}
  - source: &servicegraph https://github.com/open-telemetry/opentelemetry-collector-contrib/tree/main/connector/servicegraphconnector
    names: [traces_service_graph_request_total]
    class: traffic
    client: true
    failed: &failed {failed: 'true'}
    subject: &edge {service: [client], namespace: [client_service.namespace], peer: [server], peer_namespace: [server_service.namespace]}
  - {source: *servicegraph, names: [traces_service_graph_request_failed_total], class: errors, client: true, subject: *edge}
  - source: *servicegraph
    names: [traces_service_graph_request_client, traces_service_graph_request_server,
      traces_service_graph_request_client_seconds, traces_service_graph_request_server_seconds]
    class: latency
    unit: s
    client: true
    subject: *edge
  - {source: 'https://opentelemetry.io/docs/collector/internal-telemetry/', names: [otelcol_*], class: ignored}
