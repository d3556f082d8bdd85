apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: any
spec:
  template:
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
          env:
            - name: TRIFLOW_ADVERTISE # the address in Consul, and in the lease of an active replica
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: TRIFLOW_INTERNAL_SECRET # see docs/how-to/deployment.md#kustomize
              valueFrom:
                secretKeyRef: {name: triflow-internal, key: secret}
          envFrom:
            - configMapRef: {name: triflow}
          # A pod with a full disk stays in service, because it still answers queries.
          startupProbe:
            httpGet: {path: "/readyz?exclude=disk", port: admin}
            periodSeconds: 2
            # A migration, or the restore of an empty replica, can take minutes.
            failureThreshold: 900
          readinessProbe:
            httpGet: {path: "/readyz?exclude=disk", port: admin}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
