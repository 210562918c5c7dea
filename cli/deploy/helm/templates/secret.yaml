{{- /* A hook is not part of the release, so no upgrade, rollback or uninstallation changes this Secret. */}}
{{- $name := include "convoke.fullname" . }}
{{- if not .Values.secret.existingSecret }}
{{- /* Without access to the cluster, every lookup is empty, and each render would have another secret.
With access, even an empty list has fields. This needs the permission to list Secrets, as Helm itself does with
its default storage driver. */}}
{{- if not (lookup "v1" "Secret" .Release.Namespace "") }}
{{- fail (printf "cannot generate a Secret without access to the cluster, as under `helm template` or Argo CD: each render would replace it and split the cluster. Set secret.existingSecret to a Secret with the keys `secret` and `read-token`. An earlier installation has one named %s: use a copy without its labels, because pruning can delete the original. For a dry run, use --dry-run=server" $name) }}
{{- end }}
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
