{{- define "outboard.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end }}

{{- /* The limit leaves room for the longest suffix, which is that of the Job FULL-shrink-HASH. */}}
{{- define "outboard.fullname" -}}
{{- $name := include "outboard.name" . }}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default (regexReplaceAll "-+$" (trunc 40 $full) "") }}
{{- end }}

{{- /* The DNS name of the headless Service, which resolves to all pods. */}}
{{- define "outboard.peers" -}}
{{ include "outboard.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- /* Identifies a release by its content, because `helm template` has no revisions. */}}
{{- define "outboard.release" -}}
{{ list .Values .Chart.Version | toJson | sha256sum | trunc 8 }}
{{- end }}

{{- define "outboard.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "outboard.fullname" .)) }}
{{- end }}

{{- define "outboard.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "outboard.fullname" .)) }}
{{- end }}

{{- define "outboard.nodesSecret" -}}
{{ .Values.nodes.existingSecret | default (printf "%s-nodes" (include "outboard.fullname" .)) }}
{{- end }}

{{- /* The names of the Secrets that the Job generates, under the keys auth, nodes and tls. */}}
{{- define "outboard.generatedSecrets" -}}
{{- if not .Values.auth.existingSecret }}
auth: {{ include "outboard.authSecret" . | quote }}
{{- end }}
{{- if not .Values.nodes.existingSecret }}
nodes: {{ include "outboard.nodesSecret" . | quote }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) (not .Values.tls.certManager.enabled) }}
tls: {{ include "outboard.tlsSecret" . | quote }}
{{- end }}
{{- end }}

{{- define "outboard.serviceAccount" -}}
{{- $default := .Values.serviceAccount.create | ternary (include "outboard.fullname" .) "default" }}
{{- .Values.serviceAccount.name | default $default }}
{{- end }}

{{- define "outboard.prometheusJob" -}}
{{ .Values.metrics.job | default (printf "outboard/%s/%s" .Release.Namespace (include "outboard.fullname" .)) }}
{{- end }}

{{- /* The list of names under which Redis clients reach the nodes. */}}
{{- define "outboard.tlsNames" -}}
{{- $service := printf "%s-redis" (include "outboard.fullname" .) }}
{{- $qualified := printf "%s.%s.svc" $service .Release.Namespace }}
{{- $pods := printf "*.%s" (include "outboard.peers" .) }}
{{- $names := list $service (printf "%s.%s" $service .Release.Namespace) $qualified $pods "localhost" }}
{{- with .Values.clusterDomain }}
{{- $names = concat $names (list (printf "%s.%s" $qualified .) (printf "%s.%s" $pods .)) }}
{{- end }}
{{- concat $names (.Values.tls.extraNames | default list) | uniq | toYaml }}
{{- end }}

{{- define "outboard.releaseLabels" -}}
app.kubernetes.io/name: {{ include "outboard.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "outboard.nodeSelectorLabels" -}}
{{- if .Values.selectorLabels }}
{{- toYaml .Values.selectorLabels }}
{{- else }}
{{- include "outboard.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}
{{- end }}

{{- define "outboard.jobSelectorLabels" -}}
{{ include "outboard.releaseLabels" . }}
app.kubernetes.io/component: job
{{- end }}

{{- /* Pods have no label with the chart's version, because a new version alone must restart no pod. */}}
{{- define "outboard.nodeLabels" -}}
{{- $selector := include "outboard.nodeSelectorLabels" . | fromYaml }}
{{- $release := include "outboard.releaseLabels" . | fromYaml }}
{{- mergeOverwrite dict (.Values.commonLabels | default dict) (.Values.podLabels | default dict) $release $selector
  | toYaml }}
{{- end }}

{{- define "outboard.jobLabels" -}}
{{- $selector := include "outboard.jobSelectorLabels" . | fromYaml }}
{{- mergeOverwrite dict (.Values.commonLabels | default dict) (.Values.job.podLabels | default dict) $selector
  | toYaml }}
{{- end }}

{{- /* An object's metadata. Takes `root`, and optionally a `name` or `suffix`, `labels` and `annotations`. */}}
{{- define "outboard.metadata" -}}
{{- $root := .root }}
{{- $own := include "outboard.releaseLabels" $root | fromYaml }}
{{- $_ := set $own "app.kubernetes.io/managed-by" $root.Release.Service }}
{{- $chart := printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 }}
{{- $_ = set $own "helm.sh/chart" (regexReplaceAll "[-_.]+$" $chart "") }}
{{- $labels := mergeOverwrite dict ($root.Values.commonLabels | default dict) (.labels | default dict) $own -}}
metadata:
  name: {{ .name | default (print (include "outboard.fullname" $root) (.suffix | default "")) | quote }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{- /* The fields that the pods of the nodes and of the Jobs share. */}}
{{- define "outboard.podSpec" -}}
{{- /* The variables for Services would look like settings of the program. */ -}}
enableServiceLinks: false
{{- $context := .Values.podSecurityContext | default dict }}
{{- if .Values.openShift }}
  {{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
{{- with $context }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ quote .name }}{{ end }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- /* The fields that all containers share. */}}
{{- define "outboard.container" -}}
image: {{ quote .Values.image }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ quote . }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
{{- with .Values.securityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* A string or number as text, which is empty for null. `toString` would give a large number an exponent. */}}
{{- define "outboard.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}
{{- end }}

{{- /* A string or number for `args` or `env`, where Kubernetes would expand $(NAME) and turns $$ into $. */}}
{{- define "outboard.literal" -}}
{{ include "outboard.text" . | replace "$" "$$" | quote }}
{{- end }}
