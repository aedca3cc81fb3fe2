{{- $hooks := dict "root" . "command" "shrink" "helm" "pre-upgrade,pre-rollback" "argo" "PreSync" -}}
# This Job removes surplus members before their pods go. Argo CD also runs it before the first sync, so it needs no
# other object of the chart.
apiVersion: batch/v1
kind: Job
{{ include "outboard.jobMetadata" $hooks }}
spec:
  activeDeadlineSeconds: 600
  {{- include "outboard.jobSpec" . | nindent 2 }}
  template:
    metadata: {{- include "outboard.jobPodMetadata" . | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      {{- include "outboard.jobPodSpec" . | nindent 6 }}
      containers:
        - name: outboard
          {{- include "outboard.jobContainer" . | nindent 10 }}
          args:
            - kubernetes
            - shrink
            - "--stateful-set={{ include "outboard.fullname" . }}"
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
