apiVersion: apps/v1
kind: Deployment
metadata:
  name: clickhouse
spec:
  selector:
    matchLabels: {app.kubernetes.io/component: clickhouse}
  template:
    metadata:
      labels: {app.kubernetes.io/component: clickhouse}
    spec:
      containers:
        - name: clickhouse
          image: clickhouse/clickhouse-server:26.7
          env:
            - {name: CLICKHOUSE_SKIP_USER_SETUP, value: "1"} # no password
          readinessProbe:
            tcpSocket: {port: 8123}
---
apiVersion: v1
kind: Service
metadata:
  name: clickhouse
spec:
  selector: {app.kubernetes.io/component: clickhouse}
  ports:
    - {port: 8123}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis
spec:
  selector:
    matchLabels: {app.kubernetes.io/component: redis}
  template:
    metadata:
      labels: {app.kubernetes.io/component: redis}
    spec:
      containers:
        - name: redis
          image: redis:7
          readinessProbe:
            tcpSocket: {port: 6379}
---
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  selector: {app.kubernetes.io/component: redis}
  ports:
    - {port: 6379}
