# Convoke as a StatefulSet: nodes find each other by the EndpointSlices of their own Service.
#
#   convoke secret generate --out secret
#   convoke secret generate --out read-token
#   kubectl create secret generic convoke --from-file=secret --from-file=read-token
#   kubectl apply -f kubernetes.yaml
#
# Nodes are named by their pods' host names (convoke@convoke-0.convoke.<namespace>.svc.cluster.local),
# which stay the same when a pod moves. The image is that of the Containerfile beside this file.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: convoke
---
# What the nodes may ask the API server: who is behind a Service of this namespace, and nothing else.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: convoke
rules:
  - apiGroups: ["discovery.k8s.io"]
    resources: ["endpointslices"]
    verbs: ["list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: convoke
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: convoke
subjects:
  - kind: ServiceAccount
    name: convoke
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: convoke
data:
  convoke.toml: |
    [cluster]
    discovery = "k8s"
    # The initial number of replicas: a new pod has no quorum on its own.
    expect = 3

    [cluster.k8s]
    service_name = "convoke"
    address_type = "hostname"
    app_name = "convoke"
    suffix = "svc.cluster.local"

    [security]
    secret_file = "/etc/convoke-secret/secret"

    [http]
    # IPv4 and IPv6.
    listen = "[::]:18083"
    read_token_file = "/etc/convoke-secret/read-token"

    [log]
    format = "json"
---
# Headless: it gives each pod a name in DNS, and lists their addresses.
apiVersion: v1
kind: Service
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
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
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: convoke
spec:
  maxUnavailable: 1
  # A cluster without quorum has no ready pod, and would otherwise block every drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: convoke
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: convoke
  labels:
    app.kubernetes.io/name: convoke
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
    spec:
      serviceAccountName: convoke
      enableServiceLinks: false
      # node.drain_timeout (15 s), the graceful leave (15 s at most) and a margin.
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: convoke
          image: convoke:0.1.2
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
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # Fails when the engine stalls. It ignores quorum, which a restart cannot restore.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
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
    # What a node remembers: its cluster, and where others were.
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 64Mi
