image: {repository: triflow, tag: v2}
ingress: {host: triflow.example.com, className: nginx, tlsSecret: certificate}
alertmanager:
  urls: [http://127.0.0.1:1, http://127.0.0.1:2]
remediation:
  namespaces: [shop, acme/billing]
  cluster: prod
  nodeTenants: [default]
monitoring:
  enabled: true
  labels: {release: prometheus}
env: {TRIFLOW_ASSEMBLY_RETENTION: 7d}
