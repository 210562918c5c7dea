# The number of nodes. A new cluster has quorum once the first pod has met a majority of them.
replicaCount: 3

image:
  # An image that was built from the Containerfile.
  repository: convoke
  # Default: the chart's appVersion.
  tag: ""
  # Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
# The cluster's DNS domain. It is part of each node's name, so do not change it after the installation.
clusterDomain: cluster.local

# Tables of convoke.toml, merged over those of the chart. A change restarts the pods.
#   config:
#     cluster: {name: shop}
#     node:
#       tags: {role: api}
config: {}
# Keep the configuration in the pod template, so that a wrong key cannot stop the pods that were not updated.
# If false, the pods of all revisions share one ConfigMap, which you can edit and reload with SIGHUP.
configInPod: true

secret:
  # A Secret with the keys `secret` and `read-token`. If empty, the chart generates one, once.
  # Required if your tool renders the chart without access to the cluster, as Argo CD does.
  existingSecret: ""
  # Use the Secret's key `token` as the operator token of all nodes. Otherwise each node generates its own.
  operatorToken: false

# A certificate for each pod instead of the shared secret. Needs cert-manager and its CSI driver.
certManager:
  enabled: false
  issuerRef:
    # If empty, the chart creates a CA and an Issuer for this release.
    name: ""
    kind: Issuer
    group: cert-manager.io
  duration: 24h

# These need the Prometheus Operator. `labels` must match the selectors of your Prometheus.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 15s
  # Used if config.http.cert is set.
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
  # Names of alerts to leave out.
  disabled: []

# A second Service, <name>-ready, with the HTTP port and extraPorts of ready pods only.
service:
  enabled: false
  type: ClusterIP
  annotations: {}

serviceAccount:
  create: true
  # Default: the release's full name.
  name: ""
  annotations: {}
rbac:
  create: true

# Without persistence, a pod that is deleted returns with an empty disk.
persistence:
  enabled: true
  # Default: 1Gi, or the size that an existing installation has. XFS needs at least 300 MB.
  # A tool that renders the chart without access to the cluster cannot see that size: set it.
  size: ""
  # Default: the cluster's default class.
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

# At least node.drain_timeout (15 s), the graceful leave (15 s at most) and a margin.
terminationGracePeriodSeconds: 35
# Time for an updated pod to become a voter again before the next one stops.
# It is also the default of readinessProbe.initialDelaySeconds, because Kubernetes 1.32 ignores it.
minReadySeconds: 10

startupProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 60}
# A stalled agent cannot stop gracefully, so it does not get the pod's grace period.
livenessProbe: {periodSeconds: 10, timeoutSeconds: 3, failureThreshold: 3, terminationGracePeriodSeconds: 2}
readinessProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}

# Leave out runAsUser, runAsGroup and fsGroup, which OpenShift assigns.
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
# Replaces the default selector, the chart's name and the release. It cannot change after the installation.
selectorLabels: {}

nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

# Additions to the agent's container and to the pod.
extraEnv: []
extraEnvFrom: []
extraVolumeMounts: []
extraVolumes: []
# Further ports of the Services, such as {name: api, port: 8080, protocol: TCP}.
# The names gossip, crash-hints, rpc and http are taken.
extraPorts: []
# Your application's containers. They may use template expressions.
extraContainers: []
# Start the agent before extraContainers and stop it after them. Needs Kubernetes 1.29.
sidecar: false
