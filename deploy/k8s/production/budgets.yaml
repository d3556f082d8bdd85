# The base has budgets for ingestion, sampling and the gateway.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: assembly
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: assembly}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: logs
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: logs}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: anomaly
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: anomaly}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: diagnosis
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: diagnosis}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: remediation
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: remediation}
