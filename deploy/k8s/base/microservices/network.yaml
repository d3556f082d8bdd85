# Triflow pods can reach each other on any port. Other clients can reach only OTLP, the SDK sampling
# endpoints, OpAMP, the gateway and the admin ports, not Raft or the internal gRPC APIs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: triflow
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/part-of: triflow}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/part-of: triflow}
    - ports:
        - {port: otlp-grpc}
        - {port: otlp-http}
        - {port: remote-grpc}
        - {port: remote-http}
        - {port: opamp}
        - {port: http}
        - {port: admin}
