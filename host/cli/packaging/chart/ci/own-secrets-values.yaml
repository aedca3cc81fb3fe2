# One node with the team's own Secrets and account, and without the optional objects.
image: registry.example.com/outboard:1
replicas: 1
fullnameOverride: "no"
auth: { existingSecret: redis-login, existingSecretKey: redis.password }
tls: { existingSecret: redis-certificate }
nodes: { existingSecret: node-secrets }
serviceAccount: { create: false, name: database }
podDisruptionBudget: { enabled: false }
spread: { zones: none, hosts: none }
preStopSeconds: 0
networkPolicy: { enabled: true, redisClients: [], monitors: [] }
