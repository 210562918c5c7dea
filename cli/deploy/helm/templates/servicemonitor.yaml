{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labelsWith" (list . .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  # The headless Service also lists pods without quorum.
  selector:
    matchLabels:
      {{- include "convoke.selectorLabels" . | nindent 6 }}
      convoke/service: headless
  endpoints:
    - port: http
      scheme: {{ include "convoke.scheme" . }}
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.serviceMonitor.tlsConfig }}
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      authorization:
        type: Bearer
        credentials:
          name: {{ include "convoke.secretName" . }}
          key: read-token
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "convoke.job" . }}}
        # A pod keeps its name when its address changes.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
