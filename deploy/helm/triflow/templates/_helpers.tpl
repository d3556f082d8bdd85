{{/* The name of all objects. The pods of a StatefulSet with a longer name get invalid labels. */}}
{{- define "triflow.name" -}}
{{- ternary .Release.Name (printf "%s-triflow" .Release.Name) (contains "triflow" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "triflow.selector" -}}
app.kubernetes.io/name: triflow
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "triflow.labels" -}}
{{ include "triflow.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* The metadata of a pod, given the values and its selector. podLabels cannot replace a label of the selector. */}}
{{- define "triflow.podMetadata" -}}
labels: {{- merge (dict) .selector .values.podLabels | toYaml | nindent 2 }}
{{- with .values.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The fields that the specs of both pods have. */}}
{{- define "triflow.podSpec" -}}
# The variables of the Service would start with TRIFLOW_, like those of the settings.
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- end }}

{{- define "triflow.watcherSelector" -}}
app.kubernetes.io/name: triflow-watcher
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "triflow.authSecret" -}}
{{- .Values.auth.existingSecret | default (printf "%s-tokens" (include "triflow.name" .)) -}}
{{- end }}

{{- define "triflow.externalURL" -}}
{{- if .Values.externalURL -}}
{{ .Values.externalURL }}
{{- else if .Values.ingress.host -}}
http{{ if .Values.ingress.tlsSecret }}s{{ end }}://{{ .Values.ingress.host }}
{{- end -}}
{{- end }}

{{/* The environment of the container, without .Values.env. Empty values are omitted. */}}
{{- define "triflow.env" -}}
TRIFLOW_DATA: /data
TRIFLOW_INGESTION_GRPC: 0.0.0.0:4317
TRIFLOW_INGESTION_HTTP: 0.0.0.0:4318
TRIFLOW_SAMPLING_REMOTE_GRPC: 0.0.0.0:5779
TRIFLOW_SAMPLING_REMOTE_HTTP: 0.0.0.0:5778
TRIFLOW_SAMPLING_OPAMP: 0.0.0.0:4320
TRIFLOW_GATEWAY_LISTEN: 0.0.0.0:8080
TRIFLOW_ADMIN: 0.0.0.0:7508
TRIFLOW_AUTH_FILE: /secrets/access/access.yaml
{{- if .Values.tls.existingSecret }}
TRIFLOW_TLS_CERT_FILE: /secrets/tls/tls.crt
TRIFLOW_TLS_KEY_FILE: /secrets/tls/tls.key
{{- end }}
TRIFLOW_NOTIFY_EXTERNAL_URL: {{ include "triflow.externalURL" . | quote }}
TRIFLOW_NOTIFY_NAMESPACE: {{ .Release.Namespace | quote }}
TRIFLOW_NOTIFY_ALERTMANAGER: {{ join "," .Values.alertmanager.urls | quote }}
TRIFLOW_REMEDIATION_KUBE_NAMESPACES: {{ join "," .Values.remediation.namespaces | quote }}
TRIFLOW_REMEDIATION_KUBE_CLUSTER: {{ .Values.remediation.cluster | quote }}
TRIFLOW_REMEDIATION_KUBE_NODE_TENANTS: {{ join "," .Values.remediation.nodeTenants | quote }}
{{- end }}
