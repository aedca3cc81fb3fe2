{{- $full := include "outboard.fullname" . }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}
  {{- $pods = append $pods (printf "%s-%d" $full .) }}
{{- end }}
{{- if .Values.serviceAccount.create }}
{{- $name := include "outboard.serviceAccount" . -}}
# The nodes have no rights. Their account can carry a cloud identity.
apiVersion: v1
kind: ServiceAccount
{{ include "outboard.metadata" (dict "root" . "name" $name "annotations" .Values.serviceAccount.annotations) }}
automountServiceAccountToken: false
---
{{- end }}
apiVersion: v1
kind: ServiceAccount
{{ include "outboard.metadata" (dict "root" . "suffix" "-apply") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "outboard.metadata" (dict "root" . "suffix" "-apply") }}
rules:
  {{- include "outboard.jobRules" . | nindent 2 }}
  - apiGroups: [""]
    resources: [pods]
    resourceNames: {{ toJson $pods }}
    verbs: [get, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    resourceNames: {{ toJson $pods }}
    verbs: [create]
  {{- with .Values.nodes.existingSecret }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ quote . }}]
    verbs: [get]
  {{- end }}
  {{- /* A rule with an empty list of names would cover all Secrets. */}}
  {{- with include "outboard.generatedSecrets" . | fromYaml }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ values . | sortAlpha | toJson }}
    verbs: [get, create, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "outboard.metadata" (dict "root" . "suffix" "-apply") }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "{{ $full }}-apply"
subjects:
  - kind: ServiceAccount
    name: "{{ $full }}-apply"
    namespace: {{ quote .Release.Namespace }}
