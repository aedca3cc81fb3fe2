{{- if .Values.tls.certManager.enabled }}
{{- $dnsNames := list }}
{{- $addresses := list }}
{{- range include "outboard.tlsNames" . | fromYamlArray }}
  {{- if regexMatch "^[0-9.]+$|:" . }}
    {{- $addresses = append $addresses . }}
  {{- else }}
    {{- $dnsNames = append $dnsNames . }}
  {{- end }}
{{- end -}}
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "outboard.metadata" (dict "root" .) }}
spec:
  secretName: {{ include "outboard.tlsSecret" . | quote }}
  issuerRef: {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
  {{- with .Values.tls.certManager.duration }}
  duration: {{ quote . }}
  {{- end }}
  {{- with .Values.tls.certManager.renewBefore }}
  renewBefore: {{ quote . }}
  {{- end }}
  usages: [digital signature, key encipherment, server auth]
  dnsNames: {{- toYaml $dnsNames | nindent 4 }}
  {{- with $addresses }}
  ipAddresses: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
