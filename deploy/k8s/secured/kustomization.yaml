# Enables TLS and token authentication on the public endpoints. Create the Secrets
# first: see docs/how-to/authentication.md#kubernetes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pod.yaml
    target: {name: ingestion|sampling|gateway, kind: StatefulSet|Deployment}
