# Enables TLS and token authentication on the public endpoints of either base. Create the Secrets
# first: see docs/how-to/authentication-and-tls.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pod.yaml
    target: {name: triflow|ingestion|sampling|gateway, kind: StatefulSet|Deployment}
  - path: remediation.yaml
    target: {name: remediation, kind: StatefulSet}
