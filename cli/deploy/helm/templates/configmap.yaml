{{- $name := include "convoke.fullname" . }}
{{- $expect := max 1 .Values.replicaCount }}
{{- $config := merge (include "convoke.config" . | fromJson) (dict "cluster" (dict "expect" $expect)) }}
{{- $file := include "convoke.toml" (list list $config) }}
{{- if include "convoke.configInPod" . }}
  {{- /* Only pods of an earlier revision read this file. Keep theirs until an update has replaced them all. */}}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $isUpdating := ne (dig "status" "currentRevision" "" $set) (dig "status" "updateRevision" "" $set) }}
  {{- $isShared := not (dig "spec" "template" "metadata" "annotations" "convoke/config" "" $set) }}
  {{- if and $set (or $isUpdating $isShared) }}
    {{- $file = lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "convoke.toml" $file }}
  {{- end }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
data:
  {{- if include "convoke.configInPod" . }}
  # For pods of an earlier revision. The current ones read their annotation convoke/config.
  {{- else }}
  # cluster.expect is the initial number of replicas: a new pod has no quorum on its own.
  {{- end }}
  convoke.toml: |
    {{- trim $file | nindent 4 }}
{{- if include "convoke.hasSizeMap" . }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-size
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
data:
  # A new pod has no quorum on its own.
  CONVOKE_CLUSTER_EXPECT: {{ quote $expect }}
{{- end }}
