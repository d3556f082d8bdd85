{{- if .Values.networkPolicy.enabled }}
{{- $name := include "triflow.name" . }}
{{- $policy := .Values.networkPolicy -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "triflow.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: otlp-grpc}, {port: otlp-http}, {port: remote-grpc}, {port: remote-http}, {port: opamp}]
      from: {{ toJson $policy.telemetryFrom }}
    - ports: [{port: http}]
      from: {{ toJson $policy.apiFrom }}
    - ports: [{port: admin}]
      from: {{ toJson $policy.metricsFrom }}
    {{- if .Values.watcher.enabled }}
    - ports: [{port: otlp-http}]
      from:
        - podSelector:
            matchLabels: {{- include "triflow.watcherSelector" . | nindent 14 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-watcher
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "triflow.watcherSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: admin}]
      from: {{ toJson $policy.metricsFrom }}
    {{- end }}
{{- end }}
