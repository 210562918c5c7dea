# Convoke as a StatefulSet: nodes find each other by the EndpointSlices of their own Service.
#
#   convoke secret generate --out secret
#   kubectl create secret generic convoke --from-file=secret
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
    [node]
    listen = "0.0.0.0:4370"
    rpc_listen = "0.0.0.0:5370"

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
    secret_file = "/run/convoke-secret/secret"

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
  # A node is ready once it has found the others: it must be found before it is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: convoke
  ports:
    - name: gossip
      protocol: UDP
      port: 4370
    - name: rpc
      protocol: UDP
      port: 5370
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
  # All at once: no node waits for another.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: convoke
  template:
    metadata:
      labels:
        app.kubernetes.io/name: convoke
    spec:
      serviceAccountName: convoke
      # A graceful leave takes a few seconds.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # A Secret's file can be read by the pod's group; the node wants it for itself alone.
        - name: secret
          image: convoke:0.1.1
          command: ["install", "-m", "0600", "/etc/convoke-secret/secret", "/run/convoke-secret/secret"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: secret
              mountPath: /etc/convoke-secret
              readOnly: true
            - name: own-secret
              mountPath: /run/convoke-secret
      containers:
        - name: convoke
          image: convoke:0.1.1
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
            # Of IPv6 in brackets: [$(POD_IP)]:4370.
            - name: CONVOKE_NODE_ADVERTISE
              value: $(POD_IP):4370
          ports:
            - name: gossip
              protocol: UDP
              containerPort: 4370
            - name: rpc
              protocol: UDP
              containerPort: 5370
          # Checks only that the agent responds.
          livenessProbe:
            exec:
              command: ["convoke", "cluster", "status"]
            periodSeconds: 30
            timeoutSeconds: 5
          readinessProbe:
            exec:
              command: ["convoke", "cluster", "status"]
            periodSeconds: 10
            timeoutSeconds: 5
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
            - name: own-secret
              mountPath: /run/convoke-secret
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: convoke
        - name: secret
          secret:
            secretName: convoke
        - name: own-secret
          emptyDir:
            medium: Memory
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
