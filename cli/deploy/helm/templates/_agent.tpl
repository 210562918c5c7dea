{{/* The agent's container, as an entry of a list. */}}
{{- define "convoke.agent" -}}
{{- $scheme := include "convoke.scheme" . | upper }}
{{- $image := .Values.image -}}
- name: convoke
  {{- if $image.digest }}
  image: {{ printf "%s@%s" $image.repository $image.digest | quote }}
  {{- else }}
  image: {{ printf "%s:%s" $image.repository ($image.tag | default .Chart.AppVersion) | quote }}
  {{- end }}
  imagePullPolicy: {{ $image.pullPolicy }}
  {{- if .Values.sidecar }}
  restartPolicy: Always
  {{- end }}
  args: ["start", "--config", "/etc/convoke/convoke.toml"]
  env:
    - name: POD_NAME
      valueFrom:
        fieldRef:
          fieldPath: metadata.name
    - name: POD_NAMESPACE
      valueFrom:
        fieldRef:
          fieldPath: metadata.namespace
    - name: POD_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: CONVOKE_NODE_NAME
      value: {{ include "convoke.nodeName" (dict "root" . "pod" "$(POD_NAME)" "namespace" "$(POD_NAMESPACE)") }}
    # IPv4 or IPv6, with the default ports.
    - name: CONVOKE_NODE_ADVERTISE
      value: $(POD_IP)
    {{- if not (dig "cluster" "founder" "" .Values.config) }}
    # Only the first pod may form a cluster, so no scale-up forms a second one.
    - name: CONVOKE_CLUSTER_FOUNDER
      value: {{ include "convoke.nodeName" (dict "root" . "pod" (printf "%s-0" (include "convoke.fullname" .)) "namespace" "$(POD_NAMESPACE)") }}
    {{- end }}
    {{- with .Values.extraEnv }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- $sources := .Values.extraEnvFrom | default list }}
  {{- if include "convoke.hasSizeMap" . }}
  {{- /* Optional, because a rollback to an earlier chart deletes it while these pods still run. */}}
  {{- $size := dict "name" (printf "%s-size" (include "convoke.fullname" .)) "optional" true }}
  {{- $sources = prepend $sources (dict "configMapRef" $size) }}
  {{- end }}
  {{- with $sources }}
  envFrom:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ports:
    - name: gossip
      protocol: UDP
      containerPort: 4370
    - name: crash-hints
      protocol: TCP
      containerPort: 4370
    - name: rpc
      protocol: UDP
      containerPort: 5370
    - name: http
      protocol: TCP
      containerPort: 18083
  startupProbe:
    httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
    {{- toYaml .Values.startupProbe | nindent 4 }}
  # Fails when the engine stalls. It ignores quorum, which a restart cannot restore.
  livenessProbe:
    httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
    {{- /* `helm upgrade --reuse-values` keeps the defaults of the earlier chart, which lack this key. */}}
    {{- mergeOverwrite (dict "terminationGracePeriodSeconds" 2) .Values.livenessProbe | toYaml | nindent 4 }}
  readinessProbe:
    httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
    {{- /* Kubernetes 1.32 ignores minReadySeconds when it updates parallel pods. */}}
    {{- $delay := dict "initialDelaySeconds" (int .Values.minReadySeconds) }}
    {{- mergeOverwrite $delay .Values.readinessProbe | toYaml | nindent 4 }}
  {{- range $key := list "resources" "securityContext" }}
  {{- with get $.Values $key }}
  {{ $key }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  volumeMounts:
    - name: data
      mountPath: /var/lib/convoke
    - name: run
      mountPath: /run/convoke
    - name: config
      mountPath: /etc/convoke
      readOnly: true
    - name: secret
      mountPath: /etc/convoke-secret
      readOnly: true
    {{- if .Values.certManager.enabled }}
    - name: tls
      mountPath: /etc/convoke-tls
      readOnly: true
    {{- end }}
    {{- with .Values.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
