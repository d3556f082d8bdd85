# Makes the services register in your Consul, and find each other there instead of by DNS. See docs/how-to/deployment.md#consul.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: triflow
    behavior: merge
    literals:
      - TRIFLOW_DISCOVERY=consul
      - TRIFLOW_CONSUL=http://consul:8500
patches:
  - path: token.yaml
    target:
      kind: StatefulSet|Deployment
      name: ingestion|sampling|assembly|logs|anomaly|diagnosis|remediation|gateway
