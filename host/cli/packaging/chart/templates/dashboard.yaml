{{- with .Values.metrics.dashboard }}
{{- if .enabled -}}
apiVersion: v1
kind: ConfigMap
{{ include "outboard.metadata" (dict "root" $ "suffix" "-dashboard" "labels" .labels "annotations" .annotations) }}
data:
  outboard.json: | {{- $.Files.Get "files/dashboard.json" | trim | nindent 4 }}
{{- end }}
{{- end }}
