# Gives the remediation service a service account. It has no permissions until you
# bind the roles: see docs/how-to/remediation.md#remediating-kubernetes-workloads. Plans are blocked without the component secured.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
patches:
  - path: pod.yaml
    target: {name: remediation, kind: StatefulSet}
