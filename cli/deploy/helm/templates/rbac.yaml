{{- if .Values.rbac.create -}}
# Discovery reads the addresses behind a Service of this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
rules:
  - apiGroups: ["discovery.k8s.io"]
    resources: ["endpointslices"]
    verbs: ["list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "convoke.fullname" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "convoke.serviceAccountName" . }}
{{- end }}
