{{- define "convoke.clientPorts" -}}
- name: http
  protocol: TCP
  port: 18083
{{- with .Values.extraPorts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

# Headless: it gives each pod a name in DNS, and lists their addresses.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labelsWith" (list . (dict "convoke/service" "headless")) | nindent 4 }}
spec:
  clusterIP: None
  # Readiness needs quorum, so pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "convoke.selectorLabels" . | nindent 4 }}
  ports:
    - name: gossip
      protocol: UDP
      port: 4370
    - name: crash-hints
      protocol: TCP
      port: 4370
    - name: rpc
      protocol: UDP
      port: 5370
    {{- include "convoke.clientPorts" . | nindent 4 }}
{{- if .Values.service.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "convoke.fullname" . }}-ready
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "convoke.selectorLabels" . | nindent 4 }}
  ports:
    {{- include "convoke.clientPorts" . | nindent 4 }}
{{- end }}
