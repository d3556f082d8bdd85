# Stores log records and mines their templates.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: logs
spec:
  serviceName: logs
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: logs}
  template:
    metadata:
      labels: {app.kubernetes.io/component: logs}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: logs}
      containers:
        - name: triflow
          image: triflow
          args: [logs, --listen, 0.0.0.0:7404, --admin, 0.0.0.0:7504]
          ports:
            - {name: rpc, containerPort: 7404}
            - {name: admin, containerPort: 7504}
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {memory: 1Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: logs
spec:
  clusterIP: None # headless, for client-side load balancing
  selector: {app.kubernetes.io/component: logs}
  ports:
    - {name: rpc, port: 7404, targetPort: rpc}
