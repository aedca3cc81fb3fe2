# Three nodes on one machine, for development. From the root of the repository:
#
#   docker compose -f host/cli/packaging/compose.yaml up --build --detach --wait
#
# Clients on the host connect to 127.0.0.1:6381, 6382 or 6383, and other services of this project to n1:6379, n2:6379 or n3:6379. The Sentinel ports are
# 127.0.0.1:26381 to 26383, and n1:26379 to n3:26379. Each client is sent to a master that it can reach. Clients need a password:
#
#   docker compose -f host/cli/packaging/compose.yaml exec n1 cat /data/redis/password
#   docker compose -f host/cli/packaging/compose.yaml exec n1 outboard status
#
# The service `init` creates the secrets and the data directories of all nodes before their first start, and does nothing later. A node that has lost its
# directory replaces its old member. The volume `member` remembers the cluster, so that the loss of `data` never leads to a new and empty one.

name: outboard

x-container: &container
  image: outboard
  # The image is built here. One of that name in a registry is something else.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  volumes: ["data:/data", "member:/member"]

x-node: &node
  <<: *container
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    init:
      condition: service_completed_successfully
  command: ["start", "--http", "0.0.0.0:9410", "--http-public"]
  healthcheck:
    # This node has a leader and the engine, and has caught up. The image has no curl.
    test:
      - CMD
      - bash
      - -c
      - >-
        exec 3<>/dev/tcp/127.0.0.1/9410 &&
        printf 'GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3 &&
        head -n 1 <&3 | grep -q ' 200 '
    interval: 5s
    timeout: 5s
    start_period: 2m

x-environment: &environment
  OUTBOARD_LISTEN: 0.0.0.0:4410
  OUTBOARD_PEERS: n1,n2,n3
  OUTBOARD_JOIN_SECRET_FILE: /data/join-secret
  OUTBOARD_CONTEXT: /data/cluster/admin.toml
  OUTBOARD_REDIS: 0.0.0.0:6379
  OUTBOARD_REDIS_SENTINEL: 0.0.0.0:26379
  OUTBOARD_REDIS_USERS_FILE: /data/redis/users

services:
  init:
    <<: *container
    build:
      context: ../../..
      dockerfile: host/cli/packaging/Dockerfile
    entrypoint: ["sh", "-ec"]
    # Each directory gets its name when it is complete, so an interrupted run can be repeated.
    command:
      - |
        umask 077
        cd /data
        rm -rf cluster.new redis.new
        if [ ! -e cluster ]; then
          if ls /member | grep -q .; then
            echo "the volume data is empty, but a cluster has run here; to begin anew: docker compose down --volumes" >&2
            exit 6
          fi
          outboard cluster init --nodes n1=n1:4410,n2=n2:4410,n3=n3:4410 --out cluster.new
          mv cluster.new cluster
        fi
        if [ ! -e join-secret ]; then
          od -An -N24 -tx1 /dev/urandom | tr -d ' \n' > join-secret.new
          mv join-secret.new join-secret
        fi
        if [ ! -e redis ]; then
          mkdir redis.new
          od -An -N24 -tx1 /dev/urandom | tr -d ' \n' > redis.new/password
          outboard redis user default < redis.new/password > redis.new/users
          mv redis.new redis
        fi
  n1:
    <<: *node
    environment:
      <<: *environment
      OUTBOARD_NAME: n1
      OUTBOARD_ADVERTISE: n1:4410
      OUTBOARD_DATA_DIR: /data/cluster/n1
      OUTBOARD_CLUSTER_FILE: /member/n1
      OUTBOARD_REDIS_FORWARDED: 127.0.0.1:6381
      OUTBOARD_REDIS_SENTINEL_FORWARDED: 127.0.0.1:26381
    ports: ["127.0.0.1:6381:6381", "127.0.0.1:26381:26381", "127.0.0.1:9410:9410"]
  n2:
    <<: *node
    environment:
      <<: *environment
      OUTBOARD_NAME: n2
      OUTBOARD_ADVERTISE: n2:4410
      OUTBOARD_DATA_DIR: /data/cluster/n2
      OUTBOARD_CLUSTER_FILE: /member/n2
      OUTBOARD_REDIS_FORWARDED: 127.0.0.1:6382
      OUTBOARD_REDIS_SENTINEL_FORWARDED: 127.0.0.1:26382
    ports: ["127.0.0.1:6382:6382", "127.0.0.1:26382:26382", "127.0.0.1:9411:9410"]
  n3:
    <<: *node
    environment:
      <<: *environment
      OUTBOARD_NAME: n3
      OUTBOARD_ADVERTISE: n3:4410
      OUTBOARD_DATA_DIR: /data/cluster/n3
      OUTBOARD_CLUSTER_FILE: /member/n3
      OUTBOARD_REDIS_FORWARDED: 127.0.0.1:6383
      OUTBOARD_REDIS_SENTINEL_FORWARDED: 127.0.0.1:26383
    ports: ["127.0.0.1:6383:6383", "127.0.0.1:26383:26383", "127.0.0.1:9412:9410"]

volumes:
  data:
  member:
