# Replaces the shared secret of base/microservices with certificates of your own CA. Create the Secret
# triflow-internal-tls first: see docs/how-to/authentication.md#kubernetes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pod.yaml
    target: {kind: StatefulSet|Deployment}
