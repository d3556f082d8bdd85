# Consul checks the health of each service on its gRPC port, which the policy of the base closes to other pods.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: triflow-consul
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/part-of: triflow}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: rpc}]
      from:
        - podSelector:
            matchLabels: {app: consul}
          namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: consul}
        - podSelector:
            matchLabels: {app: consul}
