{{- if .Values.watcher.enabled }}
{{- $name := printf "%s-watcher" (include "triflow.name" .) }}
{{- /* Releases in different namespaces can have the same name. */}}
{{- $role := printf "%s-%s" $name .Release.Namespace }}
{{- $selector := include "triflow.watcherSelector" . | fromYaml }}
{{- $labels := merge (dict) $selector (include "triflow.labels" . | fromYaml) }}
{{- $tls := .Values.tls.existingSecret -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- with .Values.watcher.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels: {{- toYaml $labels | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [configmaps, events, limitranges, namespaces, nodes, persistentvolumeclaims, pods, resourcequotas, serviceaccounts, services], verbs: [list, watch]}
  - {apiGroups: [apps], resources: [daemonsets, deployments, replicasets, statefulsets], verbs: [list, watch]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [list, watch]}
  # The objects that decide whether and how a pod may run.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingadmissionpolicies, validatingadmissionpolicybindings, validatingwebhookconfigurations]
    verbs: [list, watch]
  - {apiGroups: [node.k8s.io], resources: [runtimeclasses], verbs: [list, watch]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles, rolebindings, roles], verbs: [list, watch]}
  - {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list, watch]}
  # The revisions and repositories of Argo CD and Flux.
  - {apiGroups: [argoproj.io], resources: [applications], verbs: [list, watch]}
  - {apiGroups: [helm.toolkit.fluxcd.io], resources: [helmreleases], verbs: [list, watch]}
  - {apiGroups: [kustomize.toolkit.fluxcd.io], resources: [kustomizations], verbs: [list, watch]}
  - {apiGroups: [source.toolkit.fluxcd.io], resources: [gitrepositories, ocirepositories], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels: {{- toYaml $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  replicas: 1
  # Two watchers would report each edit twice.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata: {{- include "triflow.podMetadata" (dict "values" .Values "selector" $selector) | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      {{- include "triflow.podSpec" . | nindent 6 }}
      containers:
        - name: watcher
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          args: [watcher]
          env:
            - {name: TRIFLOW_ADMIN, value: "0.0.0.0:7509"}
            - {name: TRIFLOW_WATCHER_ENDPOINT, value: "http{{ if $tls }}s{{ end }}://{{ include "triflow.name" . }}.{{ .Release.Namespace }}.svc:4318"}
            - {name: TRIFLOW_WATCHER_TOKEN_FILE, value: /secrets/access/send.token}
            {{- with .Values.watcher.namespaces }}
            - {name: TRIFLOW_WATCHER_NAMESPACES, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with .Values.watcher.cluster | default .Values.remediation.cluster }}
            - {name: TRIFLOW_WATCHER_CLUSTER, value: {{ . | quote }}}
            {{- end }}
            {{- if $tls }}
            - {name: TRIFLOW_WATCHER_TLS_CA_FILE, value: /secrets/tls/tls.crt}
            {{- with .Values.watcher.tlsServerName }}
            - {name: TRIFLOW_WATCHER_TLS_SERVER_NAME, value: {{ . | quote }}}
            {{- end }}
            {{- end }}
          ports:
            - {name: admin, containerPort: 7509}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml .Values.watcher.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: access, mountPath: /secrets/access, readOnly: true}
            {{- if $tls }}
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            {{- end }}
      # The pod gets neither the other tokens nor the private key.
      volumes:
        - name: access
          secret:
            secretName: {{ include "triflow.authSecret" . | quote }}
            defaultMode: 0440
            items: [{key: {{ .Values.watcher.tokenKey | quote }}, path: send.token}]
        {{- with $tls }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}]
        {{- end }}
{{- end }}
