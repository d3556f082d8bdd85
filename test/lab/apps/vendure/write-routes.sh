# Writes the routes of Envoy, which reloads the file when it is replaced.
cat >routes.new <<END
resources:
  - "@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
    name: shop
    virtual_hosts:
      - name: shop
        domains: ["*"]
        retry_policy: {retry_on: connect-failure, num_retries: 3}
        routes:
          - match: {prefix: /shop-api}
            route: {cluster: vendure-server, timeout: ${SHOP_TIMEOUT:-15s}}
          - match: {prefix: /admin-api}
            route: {cluster: vendure-server}
        typed_per_filter_config:
          envoy.filters.http.local_ratelimit:
            "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
            stat_prefix: shop
            token_bucket: {max_tokens: ${RATE_LIMIT:-100}, tokens_per_fill: ${RATE_LIMIT:-100}, fill_interval: 1s}
            filter_enabled: {default_value: {numerator: 100}}
            filter_enforced: {default_value: {numerator: 100}}
END
mv routes.new routes.yaml
