{{- $config := include "convoke.config" . | fromJson }}
{{- $config = merge $config (dict "cluster" (dict "expect" (max 1 .Values.replicaCount))) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
data:
  # cluster.expect is the initial number of replicas: a new pod has no quorum on its own.
  convoke.toml: |
    {{- include "convoke.toml" (list list $config) | trim | nindent 4 }}
