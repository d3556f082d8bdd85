apiVersion: v1
kind: ConfigMap
metadata: {name: cart}
data: {version: "{{ .Values.version }}"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata:
      labels: {app: cart}
      annotations: {checksum/config: "{{ sha256sum .Values.version }}"}
    spec:
      containers: [{name: app, image: "cart:{{ .Values.version }}"}]
