{{- /*
These objects have no data, so that every rendering is the same and no release overwrites what the Job has written.
They outlive the release, as the volumes do.
*/}}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" -}}
# The Job records the cluster's ID here, so that lost volumes never lead to a second cluster.
apiVersion: v1
kind: ConfigMap
{{ include "outboard.metadata" (dict "root" . "suffix" "-cluster" "annotations" $keep) }}
{{- range include "outboard.generatedSecrets" . | fromYaml }}
---
# The Job fills this Secret once.
apiVersion: v1
kind: Secret
{{ include "outboard.metadata" (dict "root" $ "name" . "annotations" $keep) }}
type: Opaque
{{- end }}
