{{- $name := include "triflow.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "triflow.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: 1
  # With the default policy, an upgrade does not replace a pod that never became ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "triflow.selector" . | nindent 6 }}
  template:
    metadata: {{- include "triflow.podMetadata" (dict "values" .Values "selector" (include "triflow.selector" . | fromYaml)) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 30
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ not (empty .Values.remediation.namespaces) }}
      {{- include "triflow.podSpec" . | nindent 6 }}
      containers:
        - name: triflow
          {{- $repository := required "image.repository is required: push an image with \"make image IMAGE=REPOSITORY PUSH=1\", or install a released chart" .Values.image.repository }}
          image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          args: [all]
          env:
            {{- range $key, $value := mergeOverwrite (include "triflow.env" . | fromYaml) .Values.env }}
            {{- if $value }}
            - {name: {{ $key | quote }}, value: {{ $value | quote }}}
            {{- end }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: otlp-grpc, containerPort: 4317}
            - {name: otlp-http, containerPort: 4318}
            - {name: remote-grpc, containerPort: 5779}
            - {name: remote-http, containerPort: 5778}
            - {name: opamp, containerPort: 4320}
            - {name: http, containerPort: 8080}
            - {name: admin, containerPort: 7508}
          # A pod with a full disk stays in service, because it still answers queries.
          startupProbe:
            httpGet: {path: "/readyz?exclude=disk", port: admin}
            periodSeconds: 2
            # A migration, or the restore of an empty replica, can take minutes.
            failureThreshold: 900
          readinessProbe:
            httpGet: {path: "/readyz?exclude=disk", port: admin}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: access, mountPath: /secrets/access, readOnly: true}
            {{- if .Values.tls.existingSecret }}
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: access
          secret: {secretName: {{ include "triflow.authSecret" . | quote }}, defaultMode: 0440}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret: {secretName: {{ . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size | quote }}}
