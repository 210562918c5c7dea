# An application with an agent in each of its pods: helm install shop CHART -f sidecar.yaml
sidecar: true
# The application has the first 25 s of this time, and the agent the rest.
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
      # Reads over loopback need no token.
      - name: AGENT_URL
        value: http://127.0.0.1:18083
      # For writes, such as changing a tag. The application does not get the cluster secret.
      - name: AGENT_TOKEN
        valueFrom:
          secretKeyRef:
            name: '{{ include "convoke.secretName" . }}'
            key: token
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
