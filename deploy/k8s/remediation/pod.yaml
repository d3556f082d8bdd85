apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: any
spec:
  template:
    spec:
      serviceAccountName: triflow-remediation
      automountServiceAccountToken: true
