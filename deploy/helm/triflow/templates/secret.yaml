{{- if not .Values.auth.existingSecret }}
{{- /* A list is empty only without a connection. Each rendering would then replace the tokens. */}}
{{- if not (lookup "v1" "ServiceAccount" .Release.Namespace "") }}
{{- fail "auth.existingSecret is required without a connection to the cluster, as in \"helm template\" and Argo CD, because generated tokens would change with every rendering. For a preview, use --dry-run=server." }}
{{- end }}
{{- $name := include "triflow.authSecret" . }}
{{- $current := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $roles := list "send" "read" "operate" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
  annotations:
    # Like the volume, the tokens remain after "helm uninstall".
    helm.sh/resource-policy: keep
data:
  {{- $file := "tokens:\n" }}
  {{- range $role := $roles }}
  {{- $file = printf "%s  - {name: %s, role: %s, file: /secrets/access/%s.token}\n" $file $role $role $role }}
  {{ $role }}.token: {{ get $current (printf "%s.token" $role) | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
  access.yaml: {{ b64enc $file }}
{{- end }}
