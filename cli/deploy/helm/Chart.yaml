apiVersion: v2
name: convoke
description: Cluster membership and failure detection over QUIC
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [swim, gossip, membership, cluster, quic]
