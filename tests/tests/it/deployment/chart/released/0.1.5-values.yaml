# The default values of the chart of release 0.1.5, without their comments.
replicaCount: 3
image:
  repository: convoke
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
config: {}
configInPod: true
secret:
  existingSecret: ""
  operatorToken: false
certManager:
  enabled: false
  issuerRef:
    name: ""
    kind: Issuer
    group: cert-manager.io
  duration: 24h
serviceMonitor:
  enabled: false
  labels: {}
  interval: 15s
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
  disabled: []
service:
  enabled: false
  type: ClusterIP
  annotations: {}
serviceAccount:
  create: true
  name: ""
  annotations: {}
rbac:
  create: true
persistence:
  enabled: true
  size: ""
  storageClass: ""
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
resources:
  requests:
    cpu: 10m
    memory: 32Mi
  limits:
    memory: 256Mi
terminationGracePeriodSeconds: 35
minReadySeconds: 10
startupProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 60}
livenessProbe: {periodSeconds: 10, timeoutSeconds: 3, failureThreshold: 3, terminationGracePeriodSeconds: 2}
readinessProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
openshift: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
commonLabels: {}
podLabels: {}
podAnnotations: {}
selectorLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
extraEnv: []
extraEnvFrom: []
extraVolumeMounts: []
extraVolumes: []
extraPorts: []
extraContainers: []
sidecar: false
