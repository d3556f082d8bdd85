tls:
  certificates: [{certFile: /srv/data/server.crt, keyFile: /srv/data/server.key}]
http:
  routers:
    api: {rule: Host(`api`), service: apiserver, tls: {}}
  serversTransports:
    cluster: {rootCAs: [/srv/data/ca.crt]}
  services:
    apiserver:
      loadBalancer:
        serversTransport: cluster
        servers: [url: "https://apiserver-1:6443", url: "https://apiserver-2:6443"]
        healthCheck: {path: /readyz, interval: 5s, timeout: 4s}
