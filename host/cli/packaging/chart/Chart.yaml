apiVersion: v2
name: outboard
description: A replicated key-value store for Redis clients
type: application
version: 0.1.0
# The pods use the preStop action `sleep`.
kubeVersion: ">=1.30.0-0"
keywords: [redis, database, raft]
