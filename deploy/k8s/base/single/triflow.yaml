# All services in one pod with one volume. To scale out, use ../microservices.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: triflow
spec:
  serviceName: triflow
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: all}
  template:
    metadata:
      labels: {app.kubernetes.io/component: all}
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: triflow
          image: triflow
          args: [all]
          envFrom:
            - configMapRef: {name: triflow}
          ports:
            - {name: otlp-grpc, containerPort: 4317}
            - {name: otlp-http, containerPort: 4318}
            - {name: remote-grpc, containerPort: 5779}
            - {name: remote-http, containerPort: 5778}
            - {name: opamp, containerPort: 4320}
            - {name: http, containerPort: 8080}
            - {name: admin, containerPort: 7508}
          # A pod with a full disk stays in service, because it still answers queries.
          startupProbe:
            httpGet: {path: "/readyz?exclude=disk", port: admin}
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet: {path: "/readyz?exclude=disk", port: admin}
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 3Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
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
  name: triflow
spec:
  selector: {app.kubernetes.io/component: all}
  ports:
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc}
    - {name: otlp-http, port: 4318, targetPort: otlp-http}
    - {name: remote-grpc, port: 5779, targetPort: remote-grpc}
    - {name: remote-http, port: 5778, targetPort: remote-http}
    - {name: opamp, port: 4320, targetPort: opamp}
    - {name: http, port: 8080, targetPort: http}
