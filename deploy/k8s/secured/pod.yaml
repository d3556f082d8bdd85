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
            - {name: TRIFLOW_TLS_CERT_FILE, value: /secrets/tls/tls.crt}
            - {name: TRIFLOW_TLS_KEY_FILE, value: /secrets/tls/tls.key}
            - {name: TRIFLOW_AUTH_FILE, value: /secrets/access/access.yaml}
          volumeMounts:
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            - {name: access, mountPath: /secrets/access, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: triflow-tls, defaultMode: 0440}
        - name: access
          secret: {secretName: triflow-access, defaultMode: 0440}
