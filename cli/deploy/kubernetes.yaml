# Convoke as a StatefulSet: nodes find each other by the EndpointSlices of their own Service.
#
#   convoke secret generate --out secret
#   convoke secret generate --token --out read-token
#   kubectl create secret generic convoke --from-file=secret --from-file=read-token
#   kubectl apply -f kubernetes.yaml
#
# Before the first installation, raise `storage` at the end of the StatefulSet to 1Gi: XFS needs 300 MB,
# and the size cannot change later. The value here is that of existing installations.
#
# Nodes are named by their pods' host names (convoke@convoke-0.convoke.<namespace>.svc.cluster.local),
# which stay the same when a pod moves. The image is that of the release or the Containerfile.
#
# Generated from the Helm chart by render-manifest.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
spec:
  maxUnavailable: 1
  # A cluster without quorum has no ready pod, and would otherwise block every drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: convoke
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
data:
  # cluster.expect is the initial number of replicas: a new pod has no quorum on its own.
  convoke.toml: |
    [cluster]
    discovery = "k8s"
    expect = 3

    [cluster.k8s]
    address_type = "hostname"
    app_name = "convoke"
    service_name = "convoke"
    suffix = "svc.cluster.local"

    [http]
    listen = "[::]:18083"
    read_token_file = "/etc/convoke-secret/read-token"

    [log]
    format = "json"

    [security]
    secret_file = "/etc/convoke-secret/secret"
---
# Discovery reads the addresses behind a Service of this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
rules:
  - apiGroups: ["discovery.k8s.io"]
    resources: ["endpointslices"]
    verbs: ["list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: convoke
subjects:
  - kind: ServiceAccount
    name: convoke
---
# Headless: it gives each pod a name in DNS, and lists their addresses.
apiVersion: v1
kind: Service
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
    convoke/service: headless
spec:
  clusterIP: None
  # Readiness needs quorum, so pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: convoke
  ports:
    - name: gossip
      protocol: UDP
      port: 4370
    - name: crash-hints
      protocol: TCP
      port: 4370
    - name: rpc
      protocol: UDP
      port: 5370
    - name: http
      protocol: TCP
      port: 18083
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
    app.kubernetes.io/version: 0.4.0
spec:
  serviceName: convoke
  replicas: 3
  # OrderedReady would wait forever for the first pod, which has no quorum on its own.
  podManagementPolicy: Parallel
  # Time for an updated pod to become a voter again before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: convoke
  template:
    metadata:
      labels:
        app.kubernetes.io/name: convoke
      annotations:
        checksum/config: 656fede01f3a484010dc53ac94a9d34fddc841375b5d5d9920b657f749806357
    spec:
      serviceAccountName: convoke
      enableServiceLinks: false
      # At least node.drain_timeout (15 s), the graceful leave (15 s at most) and a margin.
      terminationGracePeriodSeconds: 35
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: convoke
          image: "convoke:0.4.0"
          imagePullPolicy: IfNotPresent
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
              value: convoke@$(POD_NAME).convoke.$(POD_NAMESPACE).svc.cluster.local
            # IPv4 or IPv6, with the default ports.
            - name: CONVOKE_NODE_ADVERTISE
              value: $(POD_IP)
            # Only the first pod may form a cluster, so no scale-up forms a second one.
            - name: CONVOKE_CLUSTER_FOUNDER
              value: convoke@convoke-0.convoke.$(POD_NAMESPACE).svc.cluster.local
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
            httpGet: {path: /livez, port: http, scheme: HTTP}
            failureThreshold: 60
            periodSeconds: 2
            timeoutSeconds: 2
          # Fails when the engine stalls. It ignores quorum, which a restart cannot restore.
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTP}
            failureThreshold: 3
            periodSeconds: 10
            terminationGracePeriodSeconds: 2
            timeoutSeconds: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            failureThreshold: 2
            initialDelaySeconds: 10
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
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
      volumes:
        - name: config
          configMap:
            name: convoke
        - name: secret
          secret:
            secretName: convoke
        - name: run
          emptyDir:
            medium: Memory
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 64Mi
