{{- /*
The metadata of a hook. Takes `root`, a `suffix`, the events for `helm` and `argo`, and optionally `labels` and a
`weight`. It has no helm.sh/hook-output-log-policy, because that crashes some versions of Flux's controller.
*/}}
{{- define "outboard.hookMetadata" -}}
{{- $annotations := dict
  "helm.sh/hook" .helm
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "argocd.argoproj.io/hook" .argo
  "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation,HookSucceeded" }}
{{- with .weight }}
  {{- $annotations = merge $annotations (dict "helm.sh/hook-weight" . "argocd.argoproj.io/sync-wave" .) }}
{{- end }}
{{- include "outboard.metadata" (dict "root" .root "suffix" .suffix "labels" .labels "annotations" $annotations) }}
{{- end }}

{{- /* The metadata of a Job. Takes `root`, the `command`, and the events for `helm` and `argo`. */}}
{{- define "outboard.jobMetadata" -}}
{{- $suffix := printf "-%s-%s" .command (include "outboard.release" .root) }}
{{- $labels := include "outboard.jobSelectorLabels" .root | fromYaml }}
{{- include "outboard.hookMetadata" (dict "root" .root "suffix" $suffix "labels" $labels "helm" .helm "argo" .argo) }}
{{- end }}

{{- /* A name for each pod that the release can ever have had, as a list. Takes what precedes the number. */}}
{{- define "outboard.numberedNames" -}}
{{- $names := list }}
{{- range until 15 }}
  {{- $names = append $names (printf "%s-%d" $ .) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{- /* The rights that both Jobs have, as items of a list. */}}
{{- define "outboard.jobRules" -}}
{{- $full := include "outboard.fullname" . -}}
- apiGroups: [apps]
  resources: [statefulsets]
  resourceNames: [{{ quote $full }}]
  verbs: [get]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  resourceNames: {{ include "outboard.numberedNames" (print "data-" $full) }}
  verbs: [get, patch]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: ["{{ $full }}-cluster"]
  verbs: [get, create, patch]
{{- end }}

{{- /* The fields that both Jobs share. */}}
{{- define "outboard.jobSpec" -}}
ttlSecondsAfterFinished: 300
backoffLimit: 3
podFailurePolicy:
  rules:
    # The Job of an evicted pod continues in a new pod.
    - action: Ignore
      onPodConditions:
        - { type: DisruptionTarget, status: "True" }
    # The program retries temporary errors by itself, so its own exit codes are final. The exception is 1,
    # with which it also ends when somebody deletes its pod.
    - action: FailJob
      onExitCodes:
        containerName: outboard
        operator: In
        values: {{ untilStep 2 16 1 | toJson }}
{{- end }}

{{- define "outboard.jobPodMetadata" -}}
labels: {{- include "outboard.jobLabels" . | nindent 2 }}
{{- with .Values.job.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "outboard.jobPodSpec" -}}
restartPolicy: Never
{{ include "outboard.podSpec" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{- define "outboard.jobContainer" -}}
{{ include "outboard.container" . }}
env:
  - { name: TMPDIR, value: /tmp }
{{- with .Values.job.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
