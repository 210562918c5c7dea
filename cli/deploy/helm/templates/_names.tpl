{{- define "convoke.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* A StatefulSet with a name of more than 52 characters cannot create pods. */}}
{{- define "convoke.fullname" -}}
{{- $name := include "convoke.name" . }}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $full | replace "." "-" | trunc 52 | trimAll "-" }}
{{- end }}

{{- define "convoke.secretName" -}}
{{ .Values.secret.existingSecret | default (include "convoke.fullname" .) }}
{{- end }}

{{- define "convoke.serviceAccountName" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "convoke.fullname" .) "default") }}
{{- end }}

{{/* The Prometheus job. The alerts need one for each cluster. */}}
{{- define "convoke.job" -}}
convoke-{{ .Release.Namespace }}-{{ include "convoke.fullname" . }}
{{- end }}

{{/* The name of a pod's node, from the expressions for the pod's name and its namespace. */}}
{{- define "convoke.nodeName" -}}
convoke@{{ .pod }}.{{ include "convoke.fullname" .root }}.{{ .namespace }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{- define "convoke.selectorLabels" -}}
{{- $default := dict "app.kubernetes.io/name" (include "convoke.name" .) "app.kubernetes.io/instance" .Release.Name }}
{{- .Values.selectorLabels | default $default | toYaml }}
{{- end }}

{{/* Takes the root context and a map of further labels, which cannot replace the selector's. */}}
{{- define "convoke.labelsWith" -}}
{{- $root := first . }}
{{- $standard := dict
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") }}
{{- merge (include "convoke.selectorLabels" $root | fromYaml) (last .) $root.Values.commonLabels $standard | toYaml }}
{{- end }}

{{- define "convoke.labels" -}}
{{ include "convoke.labelsWith" (list . dict) }}
{{- end }}
