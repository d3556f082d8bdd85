{{- $name := include "triflow.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- /* Releases in different namespaces can have the same name. */}}
{{- $role := printf "%s-remediation-%s" $name .Release.Namespace }}
{{- $rights := .Values.remediation.rights }}
{{- $namespaces := list }}
{{- range .Values.remediation.namespaces }}
{{- $namespaces = append $namespaces (base .) }}
{{- end }}
{{- range uniq $namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ . | quote }}
  labels: {{- include "triflow.labels" $ | nindent 4 }}
rules:
  - {apiGroups: [apps], resources: [deployments, daemonsets, replicasets], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, patch]}
  - {apiGroups: [apps], resources: [controllerrevisions], verbs: [list]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [""], resources: [services], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, patch, create]}
  - {apiGroups: [""], resources: [persistentvolumeclaims, serviceaccounts], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  - {apiGroups: [""], resources: [pods/resize], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  {{- if $rights.admission }}
  - {apiGroups: [""], resources: [limitranges, resourcequotas], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get, patch]}
  {{- end }}
  {{- if $rights.permissions }}
  - {apiGroups: [""], resources: [serviceaccounts], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [rolebindings, roles], verbs: [get, list, patch, create, delete]}
  # Kubernetes lets a client grant rights that it lacks only with these verbs.
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles, roles], verbs: [bind, escalate]}
  {{- end }}
  {{- if $rights.data }}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [create, delete]}
  - {apiGroups: [""], resources: [configmaps], verbs: [delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, patch, create, delete]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $role }}
  namespace: {{ . | quote }}
  labels: {{- include "triflow.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- if and $rights.cluster (not $rights.admission) (not $rights.permissions) }}
{{- fail "remediation.rights.cluster requires remediation.rights.admission or remediation.rights.permissions" }}
{{- end }}
{{- if or .Values.remediation.nodeTenants $rights.cluster }}
{{- if not $namespaces }}
{{- fail "each of remediation.nodeTenants and remediation.rights.cluster requires remediation.namespaces" }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
rules:
  {{- if .Values.remediation.nodeTenants }}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
  {{- end }}
  {{- if and $rights.cluster $rights.admission }}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingadmissionpolicies, validatingadmissionpolicybindings, validatingwebhookconfigurations]
    verbs: [get, list, patch, create, delete]
  - {apiGroups: [node.k8s.io], resources: [runtimeclasses], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, patch, create, delete]}
  {{- end }}
  {{- if and $rights.cluster $rights.permissions }}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], verbs: [bind, escalate]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
