{{- $full := include "outboard.fullname" . }}
{{- $hooks := dict "root" . "command" "shrink" "helm" "pre-upgrade,pre-rollback" "argo" "PreSync" }}
{{- $rights := merge (dict "suffix" "-shrink" "weight" "-1") (pick $hooks "root" "helm" "argo") -}}
# The Job runs before the release's objects are applied, so its rights are hooks too.
apiVersion: v1
kind: ServiceAccount
{{ include "outboard.hookMetadata" $rights }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "outboard.hookMetadata" $rights }}
rules:
  {{- include "outboard.jobRules" . | nindent 2 }}
  - apiGroups: [""]
    resources: [pods]
    resourceNames: {{ include "outboard.numberedNames" $full }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "outboard.hookMetadata" $rights }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "{{ $full }}-shrink"
subjects:
  - kind: ServiceAccount
    name: "{{ $full }}-shrink"
    namespace: {{ quote .Release.Namespace }}
---
# This Job removes surplus members before their pods go. Argo CD also runs it before the first sync.
apiVersion: batch/v1
kind: Job
{{ include "outboard.jobMetadata" $hooks }}
spec:
  activeDeadlineSeconds: 600
  {{- include "outboard.jobSpec" . | nindent 2 }}
  template:
    metadata: {{- include "outboard.jobPodMetadata" . | nindent 6 }}
    spec:
      serviceAccountName: "{{ $full }}-shrink"
      automountServiceAccountToken: true
      {{- include "outboard.jobPodSpec" . | nindent 6 }}
      containers:
        - name: outboard
          {{- include "outboard.jobContainer" . | nindent 10 }}
          args:
            - kubernetes
            - shrink
            - "--stateful-set={{ $full }}"
            - "--replicas={{ int .Values.replicas }}"
            - "--peers={{ include "outboard.peers" . }}"
            - --admin-secret=/etc/outboard/nodes/admin
          volumeMounts:
            - { name: outboard-tmp, mountPath: /tmp }
            - { name: outboard-nodes, mountPath: /etc/outboard/nodes, readOnly: true }
      volumes:
        - { name: outboard-tmp, emptyDir: {} }
        - name: outboard-nodes
          secret:
            secretName: {{ include "outboard.nodesSecret" . | quote }}
            defaultMode: 0440
            optional: true
            items:
              - { key: admin, path: admin }
