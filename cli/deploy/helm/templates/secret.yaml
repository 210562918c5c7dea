{{- /* A hook is not part of the release, so no upgrade, rollback or uninstallation changes this Secret. */}}
{{- $name := include "convoke.fullname" . }}
{{- if not .Values.secret.existingSecret }}
{{- if not (lookup "v1" "Secret" .Release.Namespace $name) -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
data:
  secret: {{ randBytes 32 | b64enc | quote }}
  read-token: {{ randAlphaNum 43 | b64enc | quote }}
  token: {{ randAlphaNum 43 | b64enc | quote }}
{{- end }}
{{- end }}
