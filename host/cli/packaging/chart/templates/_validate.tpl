{{- /* Refuses the contradictions that values.schema.json cannot explain. Each message names a way out. */}}
{{- define "outboard.validate" -}}
{{- if not .Values.image }}
  {{- fail "image is required; push an image of Outboard, and pass --set image=REGISTRY/outboard:TAG" }}
{{- end }}
{{- include "outboard.validateNames" . }}
{{- include "outboard.validateSecrets" . }}
{{- include "outboard.validateArchives" . }}
{{- include "outboard.validateSettings" . }}
{{- include "outboard.validateSpread" . }}
{{- if and .Values.service.loadBalancerSourceRanges (ne (toString .Values.service.type) "LoadBalancer") }}
  {{- fail "service.loadBalancerSourceRanges needs a load balancer; set service.type=LoadBalancer, or remove them" }}
{{- end }}
{{- if and .Values.metrics.prometheusRule.enabled (not .Values.metrics.podMonitor.enabled) (not .Values.metrics.job) }}
  {{- fail "the alerts need the job that scrapes this cluster; set metrics.podMonitor.enabled=true, or metrics.job" }}
{{- end }}
{{- end }}

{{- define "outboard.validateNames" -}}
{{- $full := include "outboard.fullname" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" $full) }}
  {{- fail (print (quote $full) " cannot name nodes and Services; set fullnameOverride to lowercase letters, digits "
    "and dashes that begin with a letter") }}
{{- end }}

{{- $jobLabels := include "outboard.jobLabels" . | fromYaml }}
{{- $selectsJobs := true }}
{{- range $key, $value := include "outboard.nodeSelectorLabels" . | fromYaml }}
  {{- $selectsJobs = and $selectsJobs (hasKey $jobLabels $key) (eq (get $jobLabels $key) $value) }}
{{- end }}
{{- if $selectsJobs }}
  {{- fail (print "selectorLabels also select the Jobs' pods; remove one of these labels from commonLabels and "
    "job.podLabels, or add a label that only the nodes have") }}
{{- end }}

{{- if has (include "outboard.serviceAccount" .) (list (print $full "-apply") (print $full "-shrink")) }}
  {{- fail "serviceAccount.name is the account of the Job, whose rights the nodes must not have; choose another name" }}
{{- end }}
{{- if and .Values.serviceAccount.annotations (not .Values.serviceAccount.create) }}
  {{- fail "serviceAccount.annotations need serviceAccount.create=true; annotate your own account instead" }}
{{- end }}
{{- range .Values.extraVolumes }}
  {{- if regexMatch "^(data|outboard-(nodes|auth|tls|restore|tmp))$" .name }}
    {{- fail (printf "extraVolumes has %s, which is a volume of the chart; choose another name" .name) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "outboard.validateSecrets" -}}
{{- $tls := .Values.tls }}
{{- if and $tls.existingSecret $tls.certManager.enabled }}
  {{- fail "tls.existingSecret and tls.certManager.enabled are two sources of the certificate; set only one" }}
{{- end }}
{{- if and (not $tls.enabled) (or $tls.existingSecret $tls.certManager.enabled) }}
  {{- fail "tls.enabled is false, but a certificate is configured; enable TLS, or remove the certificate's values" }}
{{- end }}
{{- if and $tls.certManager.enabled (not ($tls.certManager.issuerRef).name) }}
  {{- fail "tls.certManager.enabled needs an issuer; set tls.certManager.issuerRef.name" }}
{{- end }}
{{- if and $tls.existingSecret $tls.extraNames }}
  {{- fail "tls.extraNames cannot change the certificate in tls.existingSecret; issue it with these names" }}
{{- end }}
{{- if and (not .Values.auth.existingSecret) (ne (.Values.auth.existingSecretKey | default "password") "password") }}
  {{- fail "auth.existingSecretKey needs auth.existingSecret; set both or neither" }}
{{- end }}
{{- end }}

{{- define "outboard.validateArchives" -}}
{{- $archive := .Values.archive }}
{{- $restore := .Values.restore }}
{{- range list "encryptTo" "keep" "baseEvery" "maxLag" }}
  {{- if and (get $archive .) (not $archive.url) }}
    {{- fail (printf "archive.%s needs archive.url; set both or neither" .) }}
  {{- end }}
{{- end }}
{{- range list "until" "identitySecret" }}
  {{- if and (include "outboard.text" (get $restore .)) (not $restore.from) }}
    {{- fail (printf "restore.%s needs restore.from; set both or neither" .) }}
  {{- end }}
{{- end }}
{{- include "outboard.validateNumber" (list "restore.until" $restore.until) }}
{{- end }}

{{- /* Takes a name and a value. Helm reads the numbers of a file as floats, which are exact only below 2^53. */}}
{{- define "outboard.validateNumber" -}}
{{- $value := last . }}
{{- if and (kindIs "float64" $value) (ge $value 9007199254740992.0) }}
  {{- fail (printf "%s is too large for an exact number; put it in quotes, or use --set-string" (first .)) }}
{{- end }}
{{- end }}

{{- define "outboard.validateSettings" -}}
{{- $instead := dict
  "engine" "set engine.name instead"
  "listen" "set listenAddress instead"
  "discovery-listen" "set listenAddress instead"
  "redis-advertise" "set OUTBOARD_REDIS_ADVERTISE in extraEnv instead, where $(OUTBOARD_NAME) is the pod's name"
  "redis-password-file" "set auth.existingSecret instead"
  "redis-cert" "set tls.existingSecret instead"
  "redis-key" "set tls.existingSecret instead"
  "join-secret" "set nodes.existingSecret instead"
  "admin-secret" "set nodes.existingSecret instead"
  "archive" "set archive.url instead"
  "archive-encrypt-to" "set archive.encryptTo instead"
  "archive-keep" "set archive.keep instead"
  "archive-base-every" "set archive.baseEvery instead"
  "archive-max-lag" "set archive.maxLag instead"
  "restore-from" "set restore.from instead"
  "restore-until" "set restore.until instead"
  "restore-identity" "set restore.identitySecret instead" }}
{{- range list "data-dir" "name" "advertise" "join" "token" "token-file" "peers" "cluster-id" "context" "http"
  "http-public" "redis" "redis-sentinel" }}
  {{- $_ := set $instead . "remove it" }}
{{- end }}

{{- range $key, $value := .Values.settings }}
  {{- if and (hasKey $instead $key) (include "outboard.text" $value) }}
    {{- fail (printf "settings.%s is managed by the chart; %s" $key (get $instead $key)) }}
  {{- end }}
  {{- include "outboard.validateNumber" (list (print "settings." $key) $value) }}
{{- end }}

{{- range .Values.extraEnv }}
  {{- if and (hasPrefix "OUTBOARD_" .name) (ne .name "OUTBOARD_REDIS_ADVERTISE") }}
    {{- /* The variables of some settings end in _FILE although their flags do not. */}}
    {{- $key := trimPrefix "OUTBOARD_" .name | lower | replace "_" "-" }}
    {{- $way := get $instead $key | default (get $instead (trimSuffix "-file" $key)) }}
    {{- if $way }}
      {{- fail (printf "%s in extraEnv is managed by the chart; %s" .name $way) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "outboard.validateSpread" -}}
{{- if and (eq .Values.spread.zones "required") .Values.topologySpreadConstraints }}
  {{- fail "topologySpreadConstraints would replace spread.zones=required; set only one" }}
{{- end }}
{{- if and (eq .Values.spread.hosts "required") (.Values.affinity).podAntiAffinity }}
  {{- fail "affinity.podAntiAffinity would replace spread.hosts=required; set only one" }}
{{- end }}
{{- end }}
