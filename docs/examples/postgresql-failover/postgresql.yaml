# No port has a hostPort, so only the project's own tasks can connect to these services.
kind: service
name: /shop/etcd
instances: 3
user: etcd
cpus: 0.2
mem: 256M
constraints: [[hostname, UNIQUE]]
networks: [{name: rimrock-private}]
ports: [2379]
volumes: [{name: data, size: 1G}]
rimrock: {set: {waitSeconds: 1}}
healthChecks: [{path: /health, intervalSeconds: 5, maxConsecutiveFailures: 0}]
env:
  ETCD_DATA_DIR: data/etcd
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_ENABLE_V2: "true" # See conf/patroni.yml.
  ETCD_SNAPSHOT_COUNT: "10000" # Limits its memory.
  ETCDCTL_ENDPOINTS: etcd:2379
command: |
  set -e
  me=$RIMROCK_MEMBER_INDEX.etcd.stable
  if [ $RIMROCK_MEMBER_START != first ] && [ ! -d data/etcd/member ]; then
    # This member has no data, so the others must forget the one that it replaces.
    members=$(etcdctl member list)
    echo "$members" | grep "//$me:" | cut -d, -f1 | xargs -r etcdctl member remove
    etcdctl member add $me --peer-urls http://$me:2380
    export ETCD_INITIAL_CLUSTER_STATE=existing
  fi
  exec etcd --name $me --advertise-client-urls http://$me:2379 --initial-advertise-peer-urls http://$me:2380 \
    --initial-cluster $(echo $RIMROCK_MEMBERS | sed -E 's|([0-9]+)[^,]+|\1.etcd.stable=http://\1.etcd.stable:2380|g')
---
kind: service
name: /shop/postgres
instances: 3
user: postgres
cpus: 1
mem: 1G
constraints: [[hostname, UNIQUE]]
dependencies: [etcd]
networks: [{name: rimrock-private}]
ports: [8008] # Patroni's API
volumes: [{name: data, size: 10G}]
files: [conf/patroni.yml]
rimrock: {set: {}}
healthChecks: [{path: /readiness, intervalSeconds: 5, maxConsecutiveFailures: 0}]
taskKillGracePeriodSeconds: 60
env:
  PATRONI_SUPERUSER_PASSWORD: {secret: postgres-admin}
  PATRONI_REPLICATION_PASSWORD: {secret: postgres-replication}
  PATRONI_RESTAPI_USERNAME: postgres
  PATRONI_RESTAPI_PASSWORD: {secret: postgres-admin}
command: |
  export PATRONI_NAME=postgres$RIMROCK_MEMBER_INDEX
  export PATRONI_RESTAPI_CONNECT_ADDRESS=$RIMROCK_MEMBER_INDEX.postgres.stable:8008
  export PATRONI_POSTGRESQL_CONNECT_ADDRESS=$RIMROCK_MEMBER_INDEX.postgres.stable:5432
  export PATRONI_POSTGRESQL_DATA_DIR=$PWD/data/postgres
  exec patroni patroni.yml
---
kind: service
name: /shop/db
instances: 2
user: haproxy
cpus: 0.2
mem: 128M
constraints: [[hostname, UNIQUE]]
dependencies: [postgres]
networks: [{name: rimrock-private}]
ports: [8404] # For the health check. Clients connect to 5432.
files: [conf/haproxy.cfg]
healthChecks: [{path: /, intervalSeconds: 5, maxConsecutiveFailures: 0}]
command: exec /usr/sbin/haproxy -f haproxy.cfg
