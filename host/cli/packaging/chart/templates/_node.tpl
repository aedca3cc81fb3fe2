{{- /* The flags for `settings`, as items of a list. */}}
{{- define "outboard.settingArgs" -}}
{{- range $key, $value := .Values.settings }}
  {{- $text := include "outboard.text" $value }}
  {{- if not (kindIs "bool" $value) }}
    {{- if $text }}
- {{ include "outboard.literal" (printf "--%s=%s" $key $text) }}
    {{- end }}
  {{- else if eq $key "redis-tls-auth-clients" }}
    {{- /* This flag takes the words yes and no, which YAML reads as booleans. */}}
- "--{{ $key }}={{ ternary "yes" "no" $value }}"
  {{- else if $value }}
- "--{{ $key }}"
  {{- end }}
{{- end }}
{{- end }}

{{- /* A pod gets the cloud identity of its account when it is created, so another identity needs new pods. */}}
{{- define "outboard.nodeAnnotations" -}}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
{{- with .Values.serviceAccount.annotations }}
  {{- $_ := set $annotations "outboard/identity" (toJson . | sha256sum | trunc 16) }}
{{- end }}
{{- toYaml $annotations }}
{{- end }}

{{- define "outboard.nodeEnv" -}}
{{- $listen := .Values.listenAddress }}
{{- $host := printf "$(OUTBOARD_NAME).%s" (include "outboard.peers" .) }}
{{- $extraNames := list }}
{{- range .Values.extraEnv }}
  {{- $extraNames = append $extraNames .name }}
{{- end -}}
- name: OUTBOARD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: OUTBOARD_ADVERTISE
  value: "{{ $host }}:4410"
- name: OUTBOARD_LISTEN
  value: "{{ $listen }}:4410"
{{- /* The directory is below the volume, because the node makes its directory private. */}}
- name: OUTBOARD_DATA_DIR
  value: /data/node
- name: OUTBOARD_CONTEXT
  value: /data/node/admin.toml
- name: OUTBOARD_CLUSTER_ID
  valueFrom:
    configMapKeyRef:
      name: "{{ include "outboard.fullname" . }}-cluster"
      key: id
      optional: true
- name: OUTBOARD_REDIS
  value: "{{ $listen }}:6379"
{{- /* Sentinel clients outside of Kubernetes need another address. */}}
{{- if not (has "OUTBOARD_REDIS_ADVERTISE" $extraNames) }}
- name: OUTBOARD_REDIS_ADVERTISE
  value: "{{ $host }}:6379"
{{- end }}
- name: OUTBOARD_REDIS_SENTINEL
  value: "{{ $listen }}:26379"
{{- if .Values.tls.enabled }}
- name: OUTBOARD_REDIS_CERT_FILE
  value: /etc/outboard/tls/tls.crt
- name: OUTBOARD_REDIS_KEY_FILE
  value: /etc/outboard/tls/tls.key
{{- end }}
{{- $optional := dict
  "OUTBOARD_ARCHIVE" .Values.archive.url
  "OUTBOARD_ARCHIVE_ENCRYPT_TO" (join "," .Values.archive.encryptTo)
  "OUTBOARD_ARCHIVE_KEEP" .Values.archive.keep
  "OUTBOARD_ARCHIVE_BASE_EVERY" .Values.archive.baseEvery
  "OUTBOARD_ARCHIVE_MAX_LAG" .Values.archive.maxLag
  "OUTBOARD_RESTORE_FROM" .Values.restore.from
  "OUTBOARD_RESTORE_UNTIL" .Values.restore.until }}
{{- range $name, $value := $optional }}
{{- if include "outboard.text" $value }}
- name: {{ $name }}
  value: {{ include "outboard.literal" $value }}
{{- end }}
{{- end }}
{{- if .Values.restore.identitySecret }}
- name: OUTBOARD_RESTORE_IDENTITY
  value: /etc/outboard/restore/identity
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /*
The value of spread.hosts, or its default. Installed pods that share a machine may have nowhere else to go, so an
upgrade does not force them apart. `helm template` sees no pods.
*/}}
{{- define "outboard.spreadHosts" -}}
{{- $default := "required" }}
{{- if (.Values.affinity).podAntiAffinity }}
  {{- $default = "none" }}
{{- else if not .Values.spread.hosts }}
  {{- $machines := list }}
  {{- range until (int .Values.replicas) }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "outboard.fullname" $) .) }}
    {{- $machines = append $machines (dig "spec" "nodeName" "" $pod) | compact }}
  {{- end }}
  {{- if lt (len (uniq $machines)) (len $machines) }}
    {{- $default = "preferred" }}
  {{- end }}
{{- end }}
{{- .Values.spread.hosts | default $default }}
{{- end }}

{{- /*
The fields that spread the nodes. Hosts use anti-affinity, because the scheduler ignores all preferred spread
constraints on a machine that lacks the label of one of them, such as the zone.
*/}}
{{- define "outboard.spread" -}}
{{- $selector := dict "matchLabels" (include "outboard.nodeSelectorLabels" . | fromYaml) }}

{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $hosts := include "outboard.spreadHosts" . }}
{{- if eq $hosts "required" }}
  {{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term)) }}
{{- else if and (eq $hosts "preferred") (not $affinity.podAntiAffinity) }}
  {{- $terms := list (dict "weight" 100 "podAffinityTerm" $term) }}
  {{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $terms) }}
{{- end }}

{{- $constraints := list }}
{{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "labelSelector" $selector }}
{{- if .Values.topologySpreadConstraints }}
  {{- range .Values.topologySpreadConstraints }}
    {{- $constraints = append $constraints (set (deepCopy .) "labelSelector" (.labelSelector | default $selector)) }}
  {{- end }}
{{- else if eq .Values.spread.zones "required" }}
  {{- /* With fewer than three zones, one zone would have a majority. */}}
  {{- $constraints = list (merge $zones (dict "whenUnsatisfiable" "DoNotSchedule" "minDomains" 3)) }}
{{- else if eq .Values.spread.zones "preferred" }}
  {{- $constraints = list (set $zones "whenUnsatisfiable" "ScheduleAnyway") }}
{{- end }}

{{- with $affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $constraints }}
topologySpreadConstraints: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
