{{- if .Values.metrics.prometheusRule.enabled }}
{{- $matcher := printf "job=%q" (include "outboard.prometheusJob" .) }}
{{- $disabled := .Values.metrics.prometheusRule.disabledAlerts | default list }}
{{- $unknown := $disabled }}
{{- $groups := (.Files.Get "files/alerts.yml" | fromYaml).groups }}
{{- range $group := $groups }}
  {{- $rules := list }}
  {{- range $group.rules }}
    {{- /* Each selector gets this cluster's job, so that the rules of two releases never report the same alert. */}}
    {{- $expr := regexReplaceAll `\boutboard_\w+` .expr (printf "${0}{%s}" $matcher) | replace "}{" "," }}
    {{- $_ := set . "expr" (replace `job=~".*outboard.*"` $matcher $expr) }}
    {{- /* Alertmanager often routes by the namespace, which the aggregations drop. */}}
    {{- $_ = set .labels "namespace" $.Release.Namespace }}
    {{- if has .alert $disabled }}
      {{- $unknown = without $unknown .alert }}
    {{- else }}
      {{- $rules = append $rules . }}
    {{- end }}
  {{- end }}
  {{- $_ := set $group "rules" $rules }}
{{- end }}
{{- with $unknown }}
  {{- fail (printf "metrics.prometheusRule.disabledAlerts has %s, which is no alert; see files/alerts.yml" (first .)) }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "outboard.metadata" (dict "root" . "labels" .Values.metrics.prometheusRule.labels) }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
