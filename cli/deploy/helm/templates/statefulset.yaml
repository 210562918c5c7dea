{{- if and .Values.sidecar (not .Values.extraContainers) }}
{{- fail "sidecar needs your application in extraContainers: see examples/sidecar.yaml" }}
{{- end }}
{{- $security := .Values.podSecurityContext | default dict }}
{{- if .Values.openshift }}
{{- $security = omit $security "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
{{- /* A StatefulSet's claim templates cannot change, so an existing one keeps its size. */}}
{{- $size := "1Gi" }}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "convoke.fullname" .) }}
{{- range dig "spec" "volumeClaimTemplates" list $existing }}
{{- $size = .spec.resources.requests.storage }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "convoke.fullname" . }}
  labels:
    {{- include "convoke.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "convoke.fullname" . }}
  replicas: {{ int .Values.replicaCount }}
  # OrderedReady would wait forever for the first pod, which has no quorum on its own.
  podManagementPolicy: Parallel
  # Time for an updated pod to become a voter again before the next one stops.
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "convoke.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "convoke.selectorLabels" . | fromYaml) .Values.podLabels .Values.commonLabels | toYaml | nindent 8 }}
      annotations:
        {{- $annotations := dict "checksum/config" (include "convoke.config" . | sha256sum) }}
        {{- if include "convoke.configInPod" . }}
        {{- $file := include "convoke.toml" (list list (include "convoke.config" . | fromJson)) | trim }}
        {{- $_ := set $annotations "convoke/config" (printf "%s\n" $file) }}
        {{- end }}
        {{- merge $annotations .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "convoke.serviceAccountName" . }}
      enableServiceLinks: false
      # At least node.drain_timeout (15 s), the graceful leave (15 s at most) and a margin.
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with $security }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if .Values.sidecar }}
      initContainers:
        {{- include "convoke.agent" . | nindent 8 }}
      containers:
      {{- else }}
      containers:
        {{- include "convoke.agent" . | nindent 8 }}
      {{- end }}
        {{- with .Values.extraContainers }}
        {{- tpl (toYaml .) $ | nindent 8 }}
        {{- end }}
      volumes:
        - name: config
          {{- if include "convoke.configInPod" . }}
          downwardAPI:
            items:
              - path: convoke.toml
                fieldRef:
                  fieldPath: metadata.annotations['convoke/config']
          {{- else }}
          configMap:
            name: {{ include "convoke.fullname" . }}
          {{- end }}
        - name: secret
          secret:
            secretName: {{ include "convoke.secretName" . }}
        - name: run
          emptyDir:
            medium: Memory
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- if .Values.certManager.enabled }}
        {{- $issuer := .Values.certManager.issuerRef }}
        - name: tls
          csi:
            driver: csi.cert-manager.io
            readOnly: true
            volumeAttributes:
              {{- if $issuer.name }}
              csi.cert-manager.io/issuer-name: {{ quote $issuer.name }}
              csi.cert-manager.io/issuer-kind: {{ quote $issuer.kind }}
              csi.cert-manager.io/issuer-group: {{ quote $issuer.group }}
              {{- else }}
              csi.cert-manager.io/issuer-name: {{ include "convoke.fullname" . }}
              {{- end }}
              csi.cert-manager.io/uri-sans: convoke://{{ include "convoke.nodeName" (dict "root" . "pod" "${POD_NAME}" "namespace" "${POD_NAMESPACE}") }}
              csi.cert-manager.io/key-usages: digital signature,server auth,client auth
              csi.cert-manager.io/duration: {{ quote .Values.certManager.duration }}
              {{- with $security.fsGroup }}
              csi.cert-manager.io/fs-group: {{ int64 . | quote }}
              {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size | default $size }}
  {{- end }}
