{{- if .Values.metrics.podMonitor.enabled -}}
# A PodMonitor also scrapes the pods that are not ready.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "outboard.metadata" (dict "root" . "labels" .Values.metrics.podMonitor.labels) }}
spec:
  selector:
    matchLabels: {{- include "outboard.nodeSelectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      {{- with .Values.metrics.podMonitor.interval }}
      interval: {{ quote . }}
      {{- end }}
      relabelings:
        - action: replace
          targetLabel: job
          replacement: {{ include "outboard.prometheusJob" . | quote }}
        # A pod keeps its name when it is replaced, but not its address.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
