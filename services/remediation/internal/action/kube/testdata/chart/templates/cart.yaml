apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Values.configName }}}
data: {version: "{{ .Values.version }}"}
---
apiVersion: v1
kind: Service
metadata: {name: cart}
spec:
  selector: {app: cart}
  ports: [{name: http, port: {{ .Values.port }}, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata:
      labels: {app: cart{{ if .Values.unready }}, unready: "true"{{ end }}}
      annotations: {checksum/config: "{{ toString .Values.version | sha256sum }}"}
    spec:
      containers:
        - name: app
          image: "cart:{{ .Values.version }}"
          envFrom: [{configMapRef: {name: {{ .Values.configName }}}}]
          {{- range $field, $value := .Values.container }}
          {{ $field }}: {{ toJson $value }}
          {{- end }}
