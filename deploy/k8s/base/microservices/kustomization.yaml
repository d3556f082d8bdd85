apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ingestion.yaml
  - sampling.yaml
  - assembly.yaml
  - logs.yaml
  - anomaly.yaml
  - diagnosis.yaml
  - remediation.yaml
  - gateway.yaml
  - network.yaml
labels:
  - pairs:
      app.kubernetes.io/name: triflow
      app.kubernetes.io/part-of: triflow
    includeTemplates: true
configMapGenerator:
  - name: triflow
    envs: [triflow.env]
patches:
  # Settings shared by all pods.
  - path: pod-stateful.yaml
    target: {kind: StatefulSet}
  - path: pod-stateless.yaml
    target: {kind: Deployment}
