# These values take over a cluster that kubernetes-up has created, with its data, password and certificate:
#
#   kubectl delete statefulset outboard --cascade=orphan
#   helm install outboard CHART --take-ownership -f CHART/from-kubernetes-up.yaml --set image=IMAGE
#
# Keep them for every later release.

fullnameOverride: outboard
selectorLabels:
  app: outboard
auth:
  existingSecret: outboard-redis
tls:
  existingSecret: outboard-redis
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9410"
