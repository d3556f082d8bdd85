# Receives OTLP and acknowledges it once it is on disk. Each pod has its own WAL, and clients can
# send to any pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ingestion
spec:
  serviceName: ingestion-nodes
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/component: ingestion}
  template:
    metadata:
      labels: {app.kubernetes.io/component: ingestion}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: ingestion}
      containers:
        - name: triflow
          image: triflow
          args: [ingestion, --listen, 0.0.0.0:7401, --admin, 0.0.0.0:7501]
          env:
            - name: TRIFLOW_INGESTION_NAME # identifies the instance to other services and peers
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: otlp-grpc, containerPort: 4317}
            - {name: otlp-http, containerPort: 4318}
            - {name: rpc, containerPort: 7401}
            - {name: admin, containerPort: 7501}
          resources:
            requests: {cpu: 500m, memory: 256Mi}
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
  name: ingestion
spec:
  selector: {app.kubernetes.io/component: ingestion}
  ports:
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc}
    - {name: otlp-http, port: 4318, targetPort: otlp-http}
---
# Lets the gateway discover all ingestion instances, and gives attestation peers stable names such
# as ingestion-0.ingestion-nodes.
apiVersion: v1
kind: Service
metadata:
  name: ingestion-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # so that the gateway can report unreachable instances
  selector: {app.kubernetes.io/component: ingestion}
  ports:
    - {name: rpc, port: 7401, targetPort: rpc}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ingestion
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: ingestion}
