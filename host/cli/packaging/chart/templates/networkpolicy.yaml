{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "outboard.metadata" (dict "root" .) }}
spec:
  podSelector:
    matchLabels: {{- include "outboard.nodeSelectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - { port: 4409, protocol: UDP }
        - { port: 4410, protocol: UDP }
      from:
        - podSelector:
            matchLabels: {{- include "outboard.nodeSelectorLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "outboard.jobSelectorLabels" . | nindent 14 }}
    {{- /* A rule with an empty list of peers would admit everyone. */}}
    {{- with .Values.networkPolicy.nativeClients }}
    - ports:
        - { port: 4410, protocol: UDP }
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.redisClients }}
    - ports:
        - { port: 6379, protocol: TCP }
        - { port: 26379, protocol: TCP }
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitors }}
    - ports:
        - { port: 9410, protocol: TCP }
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
