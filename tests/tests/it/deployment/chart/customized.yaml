# Values that differ from the defaults wherever no other mode does.
replicaCount: 5
image:
  repository: registry.example.org/convoke
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
imagePullSecrets: [{name: registry}]
clusterDomain: k8s.example.org
config:
  cluster: {name: 'a "shop" <&> #1 ü', autoheal: false}
  node:
    tags: {example.org/zone: eu-1}
  kv: {total_bytes_max: 33554432}
  handlers:
    run: ["user:deploy=/bin/echo 'a, b'"]
  http: {cert: /etc/https/tls.crt, key: /etc/https/tls.key}
  log: {format: text}
serviceMonitor:
  enabled: true
  tlsConfig: {serverName: convoke.example.org}
service:
  enabled: true
  type: NodePort
  annotations: {example.org/owner: shop}
serviceAccount:
  name: customized
  annotations: {example.org/owner: shop}
persistence: {enabled: false}
podDisruptionBudget: {maxUnavailable: 20%}
commonLabels: {team: "1", app.kubernetes.io/name: ignored}
podLabels: {tier: "true", app.kubernetes.io/instance: ignored}
podAnnotations: {example.org/owner: shop}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {team: "1"}}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {matchLabels: {team: "1"}}
priorityClassName: system-cluster-critical
extraEnv: [{name: CONVOKE_LOG_LEVEL, value: debug}]
extraEnvFrom: [{secretRef: {name: more}}]
extraVolumeMounts: [{name: https, mountPath: /etc/https, readOnly: true}]
extraVolumes: [{name: https, secret: {secretName: https}}]
