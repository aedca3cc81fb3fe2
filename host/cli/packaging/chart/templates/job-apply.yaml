{{- $full := include "outboard.fullname" . }}
{{- $generated := include "outboard.generatedSecrets" . | fromYaml }}
{{- /* Argo CD would run a PostSync hook only for healthy pods, and the pods need this Job to become healthy. */}}
{{- $hooks := dict "root" . "command" "apply" "helm" "post-install,post-upgrade,post-rollback" "argo" "Sync" -}}
# This Job generates the Secrets and creates the cluster once, replaces outdated pods and upgrades the engine.
apiVersion: batch/v1
kind: Job
{{ include "outboard.jobMetadata" $hooks }}
spec:
  # Restoring or copying much data can take days.
  activeDeadlineSeconds: 604800
  {{- include "outboard.jobSpec" . | nindent 2 }}
  template:
    metadata: {{- include "outboard.jobPodMetadata" . | nindent 6 }}
    spec:
      serviceAccountName: "{{ $full }}-apply"
      automountServiceAccountToken: true
      {{- include "outboard.jobPodSpec" . | nindent 6 }}
      containers:
        - name: outboard
          {{- include "outboard.jobContainer" . | nindent 10 }}
          args:
            - kubernetes
            - apply
            - "--stateful-set={{ $full }}"
            - "--release={{ include "outboard.release" . }}"
            - "--record={{ $full }}-cluster"
            - "--nodes-secret={{ include "outboard.nodesSecret" . }}"
            {{- if $generated.nodes }}
            - --generate-nodes-secret
            {{- end }}
            {{- with $generated.auth }}
            - "--generate-password={{ . }}"
            {{- end }}
            {{- with $generated.tls }}
            - "--generate-tls={{ . }}"
            {{- range include "outboard.tlsNames" $ | fromYamlArray }}
            - {{ include "outboard.literal" (print "--tls-name=" .) }}
            {{- end }}
            {{- end }}
            {{- with .Values.engine.name }}
            - {{ include "outboard.literal" (print "--engine=" .) }}
            {{- end }}
            {{- with .Values.recover }}
            - {{ include "outboard.literal" (print "--recover=" .) }}
            {{- end }}
            {{- with .Values.replaceCluster }}
            - {{ include "outboard.literal" (print "--replace-cluster=" .) }}
            {{- end }}
            {{- if and .Values.archive.url .Values.restore.from (eq (clean .Values.archive.url) (clean .Values.restore.from)) }}
            - --nodes-restore
            {{- end }}
            {{- range .Values.engine.upgradeArgs }}
            - {{ include "outboard.literal" . }}
            {{- end }}
          volumeMounts:
            - { name: outboard-tmp, mountPath: /tmp }
            {{- range .Values.extraVolumeMounts }}
            {{- /* The Job has no data volume, and has its own /tmp. */}}
            {{- if and (ne .name "data") (ne (clean .mountPath) "/tmp") }}
            {{- list . | toYaml | nindent 12 }}
            {{- end }}
            {{- end }}
      volumes:
        - { name: outboard-tmp, emptyDir: {} }
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
