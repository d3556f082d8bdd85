# Assembles traces and stores the sampled ones. Replicas discover each other through the Service.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: assembly
spec:
  serviceName: assembly
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: assembly}
  template:
    metadata:
      labels: {app.kubernetes.io/component: assembly}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: assembly}
      containers:
        - name: triflow
          image: triflow
          args: [assembly, --listen, 0.0.0.0:7403, --admin, 0.0.0.0:7503]
          ports:
            - {name: rpc, containerPort: 7403}
            - {name: admin, containerPort: 7503}
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 40Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: assembly
spec:
  clusterIP: None # headless, for client-side load balancing
  selector: {app.kubernetes.io/component: assembly}
  ports:
    - {name: rpc, port: 7403, targetPort: rpc}
