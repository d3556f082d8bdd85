resources:
  - "@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
    name: tickets
    virtual_hosts:
      - name: tickets
        domains: [tickets]
        routes:
          - {name: api, match: {prefix: /api/}, route: {cluster: pretix-web, timeout: 15s}}
          - {name: shop, match: {prefix: /hall/}, route: {cluster: pretix-web, timeout: 15s}}
          - {name: widget, match: {prefix: /widget/}, route: {cluster: pretix-web, timeout: 15s}}
