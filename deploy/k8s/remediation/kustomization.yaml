# Gives the remediation service of either base a service account. It has no permissions until you
# bind the roles: see docs/how-to/kubernetes-actions.md. Actions also require the component secured.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
patches:
  - path: pod.yaml
    target: {name: triflow|remediation, kind: StatefulSet}
