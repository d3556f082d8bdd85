# Replicates sampling decisions with Raft. Two of the three voters must be available.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sampling
spec:
  serviceName: sampling-nodes
  podManagementPolicy: Parallel # a voter needs a quorum to become ready
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/component: sampling}
  template:
    metadata:
      labels: {app.kubernetes.io/component: sampling}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: sampling}
      containers:
        - name: triflow
          image: triflow
          args: [sampling, --listen, 0.0.0.0:7402, --admin, 0.0.0.0:7502]
          env:
            - name: TRIFLOW_SAMPLING_NODE # the pod name is the Raft node ID
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: rpc, containerPort: 7402}
            - {name: raft, containerPort: 7420}
            - {name: remote-grpc, containerPort: 5779}
            - {name: remote-http, containerPort: 5778}
            - {name: opamp, containerPort: 4320}
            - {name: admin, containerPort: 7502}
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 5Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: sampling
spec:
  clusterIP: None # headless, for client-side load balancing
  selector: {app.kubernetes.io/component: sampling}
  ports:
    - {name: rpc, port: 7402, targetPort: rpc}
    - {name: remote-grpc, port: 5779, targetPort: remote-grpc}
    - {name: remote-http, port: 5778, targetPort: remote-http}
    - {name: opamp, port: 4320, targetPort: opamp}
---
# Peer discovery for Raft. It includes unready pods, because readiness requires a quorum.
apiVersion: v1
kind: Service
metadata:
  name: sampling-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/component: sampling}
  ports:
    - {name: raft, port: 7420, targetPort: raft}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sampling
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: sampling}
