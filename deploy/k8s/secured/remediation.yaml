# Remediation does not read the file. The variable states that the other services require authentication.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: remediation
spec:
  template:
    spec:
      containers:
        - name: triflow
          env:
            - {name: TRIFLOW_AUTH_FILE, value: access.yaml}
