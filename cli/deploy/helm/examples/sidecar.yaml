# An application with an agent in each of its pods: helm install shop CHART -f sidecar.yaml
sidecar: true
# Shared by both: the agent is signalled only after the application has exited, and needs up to 35 s.
# Nothing reserves that time, so set the application's own shutdown timeout to 25 s or less.
terminationGracePeriodSeconds: 60

config:
  cluster:
    name: shop
  node:
    tags:
      role: api
      api_port: "8080"

secret:
  operatorToken: true

service:
  enabled: true
extraPorts:
  - {name: api, port: 8080}

extraContainers:
  - name: api
    image: registry.example.org/shop/api:1.0
    ports:
      - {name: api, containerPort: 8080}
    env:
      - name: AGENT_URL
        value: http://127.0.0.1:18083
      # Every request needs a token; for reads alone, use the key read-token.
      # The application does not get the cluster secret.
      - name: AGENT_TOKEN
        valueFrom:
          secretKeyRef:
            name: '{{ include "convoke.secretName" . }}'
            key: token
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
