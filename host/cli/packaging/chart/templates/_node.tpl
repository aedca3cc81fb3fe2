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
The value of spread.hosts, or its default, which gives way to the user's own rules for machines. Installed pods that
share a machine may have nowhere else to go, so an upgrade does not force them apart. `helm template` sees no pods.
*/}}
{{- define "outboard.spreadHosts" -}}
{{- $hasOwnRule := (.Values.affinity).podAntiAffinity }}
{{- range .Values.topologySpreadConstraints }}
  {{- $hasOwnRule = or $hasOwnRule (eq .topologyKey "kubernetes.io/hostname") }}
{{- end }}
{{- .Values.spread.hosts | default (or $hasOwnRule (include "outboard.sharesMachine" .) | empty
  | ternary "required" "preferred") }}
{{- end }}

{{- /* Not empty if spread.hosts is unset, and two of the installed pods run on one machine. */}}
{{- define "outboard.sharesMachine" -}}
{{- if not .Values.spread.hosts }}
  {{- $machines := list }}
  {{- range until (int .Values.replicas) }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "outboard.fullname" $) .) }}
    {{- $machines = append $machines (dig "spec" "nodeName" "" $pod) | compact }}
  {{- end }}
  {{- if lt (len (uniq $machines)) (len $machines) }}true{{ end }}
{{- end }}
{{- end }}

{{- /*
The fields that spread the nodes. Preferred hosts use anti-affinity, because the scheduler ignores all preferred spread
constraints on a machine that lacks the label of one of them, such as the zone. Required hosts use a constraint, because
the anti-affinity of the running pods would also keep out the pods of a release that relaxes it.
*/}}
{{- define "outboard.spread" -}}
{{- $selector := dict "matchLabels" (include "outboard.nodeSelectorLabels" . | fromYaml) }}
{{- $hosts := include "outboard.spreadHosts" . }}

{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- if and (eq $hosts "preferred") (not $affinity.podAntiAffinity) }}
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

{{- if eq $hosts "required" }}
  {{- /* With a domain for each possible pod, some machine always counts as empty, so no machine gets two pods. */}}
  {{- $all := list (merge (dict "maxSkew" 1 "minDomains" 15 "whenUnsatisfiable" "DoNotSchedule") $term) }}
  {{- range $constraints }}
    {{- /* Kubernetes accepts one such constraint for a key, and none is stricter than that one. */}}
    {{- if or (ne .topologyKey $term.topologyKey) (ne .whenUnsatisfiable "DoNotSchedule") }}
      {{- $all = append $all . }}
    {{- end }}
  {{- end }}
  {{- $constraints = $all }}
{{- end }}

{{- with $affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $constraints }}
topologySpreadConstraints: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
