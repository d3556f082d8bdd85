apiVersion: v1
kind: Service
metadata:
  name: {{ include "triflow.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "triflow.selector" . | nindent 4 }}
  ports:
    - {name: otlp-grpc, port: 4317, targetPort: otlp-grpc}
    - {name: otlp-http, port: 4318, targetPort: otlp-http}
    - {name: remote-grpc, port: 5779, targetPort: remote-grpc}
    - {name: remote-http, port: 5778, targetPort: remote-http}
    - {name: opamp, port: 4320, targetPort: opamp}
    - {name: http, port: 8080, targetPort: http}
