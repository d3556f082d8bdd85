image: {repository: triflow, tag: v2}
ingress: {host: triflow.example.com, className: nginx, tlsSecret: certificate}
alertmanager:
  urls: [http://127.0.0.1:1, http://127.0.0.1:2]
remediation:
  namespaces: [shop, acme/billing]
  cluster: prod
  nodeTenants: [default]
service: {type: NodePort, annotations: {team: platform}}
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: triflow}}
networkPolicy:
  enabled: true
  apiFrom: [{namespaceSelector: {matchLabels: {team: platform}}}]
podLabels: {team: platform, app.kubernetes.io/name: other}
priorityClassName: system-cluster-critical
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: disk, operator: Exists}]}}]
podSecurityContext: {runAsUser: 10001}
securityContext: {runAsGroup: 10002}
monitoring:
  enabled: true
  labels: {release: prometheus}
env: {TRIFLOW_ASSEMBLY_RETENTION: 7d}
