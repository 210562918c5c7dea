{{- if .Values.prometheusRule.enabled }}
{{- if not .Values.serviceMonitor.enabled }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled: the alerts watch its job" }}
{{- end }}
{{- $groups := (.Files.Get "files/alerts.yml" | fromYaml).groups | required "files/alerts.yml has no rules: check out symbolic links, or use the packaged chart" }}
{{- $job := printf "job=%q" (include "convoke.job" .) }}
{{- $unknown := .Values.prometheusRule.disabled }}
{{- range $group := $groups }}
  {{- $rules := list }}
  {{- range $group.rules }}
    {{- $unknown = without $unknown .alert }}
    {{- if not (has .alert $.Values.prometheusRule.disabled) }}
      {{- /* Restricts each series to this release, so that several releases do not repeat each other's alerts. */}}
      {{- $expr := replace `job=~"convoke.*"` $job .expr }}
      {{- $expr = regexReplaceAll `(convoke_\w+)\{` $expr (printf "${1}{%s," $job) }}
      {{- $expr = regexReplaceAll `(convoke_\w+)([^\w{]|$)` $expr (printf "${1}{%s}${2}" $job) }}
      {{- $rules = append $rules (set . "expr" $expr) }}
    {{- end }}
  {{- end }}
  {{- $_ := set $group "rules" $rules }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "prometheusRule.disabled: no alert is named %s: see files/alerts.yml" (join ", " .)) }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labelsWith" (list . .Values.prometheusRule.labels) | nindent 4 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
