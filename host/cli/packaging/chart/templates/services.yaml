# This Service gives each pod a DNS name of its own.
apiVersion: v1
kind: Service
{{ include "outboard.metadata" (dict "root" .) }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "outboard.nodeSelectorLabels" . | nindent 4 }}
  ports:
    - { name: discovery, port: 4409, protocol: UDP }
    - { name: quic, port: 4410, protocol: UDP }
    - { name: redis, port: 6379, protocol: TCP }
    - { name: sentinel, port: 26379, protocol: TCP }
    - { name: http, port: 9410, protocol: TCP }
---
# This Service leads applications to the nodes that are ready, each of which accepts every command.
apiVersion: v1
kind: Service
{{ include "outboard.metadata" (dict "root" . "suffix" "-redis" "annotations" .Values.service.annotations) }}
spec:
  type: {{ .Values.service.type | default "ClusterIP" | quote }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "outboard.nodeSelectorLabels" . | nindent 4 }}
  ports:
    - { name: redis, port: 6379, protocol: TCP }
    - { name: sentinel, port: 26379, protocol: TCP }
