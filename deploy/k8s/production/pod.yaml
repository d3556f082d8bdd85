apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  template:
    spec:
      containers:
        - name: triflow
          env:
            - name: TRIFLOW_CLICKHOUSE
              valueFrom:
                secretKeyRef: {name: triflow-storage, key: clickhouse}
            - name: TRIFLOW_REDIS
              valueFrom:
                secretKeyRef: {name: triflow-storage, key: redis}
