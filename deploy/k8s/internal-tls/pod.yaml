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
            - {name: TRIFLOW_INTERNAL_SECRET, $patch: delete}
            - {name: TRIFLOW_INTERNAL_TLS_CA_FILE, value: /secrets/internal-tls/ca.crt}
            - {name: TRIFLOW_INTERNAL_TLS_CERT_FILE, value: /secrets/internal-tls/tls.crt}
            - {name: TRIFLOW_INTERNAL_TLS_KEY_FILE, value: /secrets/internal-tls/tls.key}
          volumeMounts:
            - {name: internal-tls, mountPath: /secrets/internal-tls, readOnly: true}
      volumes:
        - name: internal-tls
          secret: {secretName: triflow-internal-tls, defaultMode: 0440}
