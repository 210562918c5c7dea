# Workers without a vote, beside the voters of `helm install convoke` or of kubernetes.yaml.
#
#   kubectl apply -f workers.yaml
#
# Use the voters' namespace and image. If their StatefulSet or Secret has another name, change the
# lines marked "voters". Repeat the voters' own settings, such as cluster.name, as variables.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: convoke-worker
  labels:
    app.kubernetes.io/name: convoke-worker
spec:
  replicas: 4
  selector:
    matchLabels:
      app.kubernetes.io/name: convoke-worker
  template:
    metadata:
      labels:
        # Not the voters' name, which their Services and their disruption budget select.
        app.kubernetes.io/name: convoke-worker
    spec:
      serviceAccountName: convoke # voters
      enableServiceLinks: false
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: convoke
          image: "convoke:0.4.0"
          args: ["start"]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # The name need not resolve, because members use the advertised address.
            - {name: CONVOKE_NODE_NAME, value: "convoke@$(POD_NAME)"}
            - {name: CONVOKE_NODE_ADVERTISE, value: "$(POD_IP)"}
            - {name: CONVOKE_CLUSTER_VOTER, value: "false"}
            - {name: CONVOKE_CLUSTER_FOUNDER, value: none}
            - {name: CONVOKE_CLUSTER_DISCOVERY, value: k8s}
            - {name: CONVOKE_CLUSTER_K8S_SERVICE_NAME, value: convoke} # voters
            - {name: CONVOKE_CLUSTER_K8S_APP_NAME, value: convoke}
            - {name: CONVOKE_CLUSTER_K8S_ADDRESS_TYPE, value: hostname}
            - {name: CONVOKE_CLUSTER_K8S_SUFFIX, value: svc.cluster.local}
            - {name: CONVOKE_SECURITY_SECRET_FILE, value: /etc/convoke-secret/secret}
            - {name: CONVOKE_HTTP_LISTEN, value: "[::]:18083"}
            - {name: CONVOKE_HTTP_READ_TOKEN_FILE, value: /etc/convoke-secret/read-token}
            - {name: CONVOKE_LOG_FORMAT, value: json}
          ports:
            - {name: gossip, protocol: UDP, containerPort: 4370}
            - {name: crash-hints, protocol: TCP, containerPort: 4370}
            - {name: rpc, protocol: UDP, containerPort: 5370}
            - {name: http, protocol: TCP, containerPort: 18083}
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
            terminationGracePeriodSeconds: 2
          # Every worker is unready while the voters have no quorum.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /var/lib/convoke}
            - {name: run, mountPath: /run/convoke}
            - {name: secret, mountPath: /etc/convoke-secret, readOnly: true}
      volumes:
        - {name: data, emptyDir: {}}
        - {name: run, emptyDir: {medium: Memory}}
        - name: secret
          secret:
            secretName: convoke # voters
