# Three Convoke nodes on one machine, to try it: docker compose -f cli/deploy/compose.yaml up --wait
# The manual has further commands and recipes, in ../docs/install.md.
name: convoke

x-node: &node
  # A release's image, if you have loaded it. Otherwise node1 builds it.
  image: convoke:0.4.0
  # No registry has our image under this name.
  pull_policy: never
  # The node's name must outlive the container, so each service sets a host name. Run one container per service.
  command: start --node-name convoke@{hostname} --seed convoke@node1,convoke@node2,convoke@node3 --http-listen 0.0.0.0
  # Each node has its own directory in this volume. The first to start creates the secret there, for all.
  volumes: [data:/var/lib/convoke]
  # Healthy means ready, which needs all three nodes at the first start, and two later. So no node
  # may depend on another's health, but your services can.
  healthcheck:
    test: [CMD, convoke, health]
    interval: 5s
    start_period: 1m
  # A stopping node may drain for 30 s.
  stop_grace_period: 35s
  restart: unless-stopped

services:
  node1:
    <<: *node
    hostname: node1
    # Only here, because several builds of one tag collide.
    build:
      context: ../..
      dockerfile: cli/deploy/Containerfile
    ports: [127.0.0.1:18083:18083] # the dashboard
  node2:
    <<: *node
    hostname: node2
  node3:
    <<: *node
    hostname: node3

volumes:
  data:
