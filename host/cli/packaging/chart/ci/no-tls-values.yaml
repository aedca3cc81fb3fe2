# A cluster without TLS on IPv6, with its own rules for scheduling.
image: registry.example.com/outboard:1
tls: { enabled: false }
listenAddress: "[::]"
topologySpreadConstraints:
  - { topologyKey: example.com/rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule }
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: { matchLabels: { role: database } }
