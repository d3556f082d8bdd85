http:
  routers:
    shop: {rule: Host(`shop`), service: vendure}
    admin: {rule: Host(`shop`) && PathPrefix(`/admin-api`), service: vendure, middlewares: [office]}
  middlewares:
    office: {ipAllowList: {sourceRange: [10.0.0.0/16]}}
  serversTransports:
    # Node.js closes idle connections after 5 seconds.
    node: {forwardingTimeouts: {idleConnTimeout: 3s, responseHeaderTimeout: 15s}}
  services:
    vendure:
      loadBalancer:
        serversTransport: node
        servers: [url: "http://api-1:3000", url: "http://api-2:3000"]
        healthCheck: {path: /health, interval: 10s, timeout: 5s}
