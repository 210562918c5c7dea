{{/* The configuration as JSON, without cluster.expect, so that scaling does not restart the pods. */}}
{{- define "convoke.config" -}}
{{- $given := deepCopy .Values.config }}
{{- range $table, $keys := dict "node" (list "name" "listen" "rpc_listen" "advertise" "data_dir") "http" (list "listen") }}
  {{- range $keys }}
    {{- if hasKey (get $given $table | default dict) . }}
      {{- fail (printf "config.%s.%s cannot be set: the chart's ports, probes and volumes depend on it" $table .) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $k8s := dict "service_name" (include "convoke.fullname" .) "address_type" "hostname" "app_name" "convoke" "suffix" (printf "svc.%s" .Values.clusterDomain) }}
{{- $http := dict "listen" "[::]:18083" "read_token_file" "/etc/convoke-secret/read-token" }}
{{- if .Values.secret.operatorToken }}
  {{- $_ := set $http "token_file" "/etc/convoke-secret/token" }}
{{- end }}
{{- $security := dict }}
{{- if .Values.certManager.enabled }}
  {{- $security = dict "mode" "pki" "ca" "/etc/convoke-tls/ca.crt" "cert" "/etc/convoke-tls/tls.crt" "key" "/etc/convoke-tls/tls.key" }}
{{- end }}
{{- $config := dict "cluster" (dict "discovery" "k8s" "k8s" $k8s) "security" $security "http" $http "log" (dict "format" "json") }}
{{- $config = mergeOverwrite $config $given }}
{{- if or (ne (dig "security" "mode" "secret" $config | lower) "pki") (dig "security" "accept_both" false $config) }}
  {{- $config = merge $config (dict "security" (dict "secret_file" "/etc/convoke-secret/secret")) }}
{{- end }}
{{- toJson $config }}
{{- end }}

{{/* Takes a table's path and its content. Helm's toToml would write the integers of a values file as floats. */}}
{{- define "convoke.toml" -}}
{{- $path := first . }}
{{- $tables := list }}
{{- if $path }}

[{{ join "." $path }}]
{{- end }}
{{- range $key, $value := last . }}
  {{- $key = regexMatch "^[A-Za-z0-9_-]+$" $key | ternary $key (toJson $key) }}
  {{- if kindIs "map" $value }}
    {{- $tables = append $tables (list (append $path $key) $value) }}
  {{- else if not (kindIs "invalid" $value) }}
{{ $key }} = {{ toJson $value }}
  {{- end }}
{{- end }}
{{- range $tables }}{{ include "convoke.toml" . }}{{ end }}
{{- end }}

{{/* The value is missing after `helm upgrade --reuse-values` from an earlier chart. */}}
{{- define "convoke.configInPod" -}}
{{- if ne (toString .Values.configInPod) "false" }}true{{ end }}
{{- end }}

{{/* Whether the pods read cluster.expect from a ConfigMap of its own, so that scaling does not change their template. */}}
{{- define "convoke.hasSizeMap" -}}
{{- if and (include "convoke.configInPod" .) (not (dig "cluster" "expect" "" .Values.config)) }}true{{ end }}
{{- end }}

{{- define "convoke.scheme" -}}
{{ dig "http" "cert" "" .Values.config | empty | ternary "http" "https" }}
{{- end }}
