# A gateway collector with its complete configuration.
receivers:
  otlp:
    protocols: {grpc: {endpoint: 0.0.0.0:4317}}

processors:
  batch: {timeout: 1s}
  tail_sampling:
    decision_wait: 10s
    num_traces: 50000
    decision_cache: {sampled_cache_size: 500000}
    policies:
      - {name: Everything of the new shop, type: always_sample}
      - {name: slow, type: latency, latency: {threshold_ms: 800}}
      - {name: medium, type: latency, latency: {threshold_ms: 200, upper_threshold_ms: 800}}
      - {name: server-errors, type: numeric_attribute, numeric_attribute: {key: http.response.status_code, min_value: 500, max_value: 599}}
      - {name: base, type: probabilistic, probabilistic: {sampling_percentage: 0.5}}
      - {name: nothing, type: probabilistic, probabilistic: {sampling_percentage: 0}}
      - {name: errors, type: status_code, status_code: {status_codes: [ERROR]}}
      - {name: silent, type: status_code, status_code: {status_codes: [UNSET, OK]}}
      - {name: tenants, type: string_attribute, string_attribute: {key: tenant, values: [acme, umbrella]}}
      - name: api
        type: string_attribute
        string_attribute: {key: http.route, values: ["^/api/v[0-9]+/"], enabled_regex_matching: true, cache_max_size: 100, invert_match: true}
      - {name: beta, type: boolean_attribute, boolean_attribute: {key: beta, value: true}}
      - {name: large, type: span_count, span_count: {min_spans: 100, max_spans: 5000}}
      - {name: canary, type: trace_state, trace_state: {key: release, values: [canary]}}
      - {name: sampled, type: trace_flags}
      - {name: some-spans, type: rate_limiting, rate_limiting: {spans_per_second: 500, burst_capacity: 2000}}
      - {name: some-bytes, type: bytes_limiting, bytes_limiting: {bytes_per_second: 1048576}}
      - name: a tenth of slow orders
        type: and
        and:
          and_sub_policy:
            - {name: route, type: string_attribute, string_attribute: {key: http.route, values: [/order]}}
            - {name: quick, type: not, not: {not_sub_policy: {name: slow, type: latency, latency: {threshold_ms: 99}}}}
            - {name: tenth, type: probabilistic, probabilistic: {sampling_percentage: 10}}
      - name: health
        type: drop
        drop:
          drop_sub_policy:
            - {name: path, type: string_attribute, string_attribute: {key: url.path, values: [/healthz, /readyz]}}
      - name: shared
        type: composite
        composite:
          max_total_spans_per_second: 1000
          policy_order: [failed, rest]
          composite_sub_policy:
            - {name: failed, type: status_code, status_code: {status_codes: [ERROR]}}
            - {name: rest, type: always_sample}
          rate_allocation:
            - {policy: failed, percent: 70}
      - name: ottl
        type: ottl_condition
        ottl_condition:
          error_mode: ignore
          span:
            - attributes["http.request.method"] != "GET" and (resource.attributes["region"] == "eu" or not IsMatch(name, "^GET /static"))
            - kind == SPAN_KIND_CONSUMER and status.code == STATUS_CODE_ERROR
            - attributes["retries"] > 3 or attributes["peer"] == nil
          spanevent:
            - name == "exception" and IsMatch(attributes["exception.type"], "Timeout")

exporters:
  otlp: {endpoint: backend:4317}
service:
  pipelines:
    traces: {receivers: [otlp], processors: [tail_sampling, batch], exporters: [otlp]}
