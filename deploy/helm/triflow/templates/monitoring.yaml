{{- if .Values.monitoring.enabled }}
{{- $name := include "triflow.name" . }}
{{- $labels := merge (include "triflow.labels" . | fromYaml) .Values.monitoring.labels }}
{{- /* The Prometheus Operator names the job after the PodMonitor. */}}
{{- $job := printf "job=\"%s/%s\", namespace=\"%s\"" .Release.Namespace $name .Release.Namespace -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "triflow.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  groups:
    - name: triflow
      rules:
        - alert: TriflowDown
          # The absence of a comparison has no labels, but routes match on the namespace.
          expr: label_replace(absent(up{ {{- $job -}} } == 1), "namespace", "{{ .Release.Namespace }}", "", "")
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: Triflow is down or cannot be scraped.
            description: No incidents are detected. Check the events and logs of the pod {{ $name }}-0.
        - alert: TriflowNoTelemetry
          # The idle time does not count the ordinary pauses of the tenants.
          expr: >-
            sum by (namespace, pod) (rate(triflow_ingestion_accepted_total{ {{- $job -}} }[5m])) == 0
            unless on (namespace) triflow_diagnosis_idle_seconds{ {{- $job -}} } < 300
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: Triflow receives no telemetry.
            description: Check the endpoint and token of the senders, and the Ingestion page.
        - alert: TriflowRejectingTelemetry
          expr: triflow_disk_full{ {{- $job -}} } == 1
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Triflow rejects telemetry because its volume is full.
            description: Expand the volume. Old telemetry is already deleted to make room.
        - alert: TriflowMemoryLimitTooSmall
          expr: triflow_memory_limit_too_small{ {{- $job -}} } == 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: Triflow delays telemetry because its memory limit is too small.
            description: Raise the memory limit or send fewer series. The System page lists the largest holders.
        - alert: TriflowDiskFillingUp
          expr: triflow_disk_free_bytes{ {{- $job -}} } < 2 * triflow_disk_headroom_bytes{ {{- $job -}} }
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: The volume of Triflow is almost full.
            description: Expand the volume. Old telemetry is already deleted to make room.
        - alert: TriflowStorageDamaged
          expr: triflow_storage_damaged{ {{- $job -}} } > 0
          labels: {severity: warning}
          annotations:
            summary: Triflow has a damaged or quarantined store.
            description: The log of the pod names the store. The alert ends when you delete the quarantine.
{{- end }}
