kind: service
name: elasticsearch
instances: 3
user: nobody # Elasticsearch refuses to run as root.
cpus: 1
mem: 1G
ports: [31200, 31300] # Clients, peers. Fixed ports also keep the members on separate machines.
volumes: [{name: data, size: 2G}]
files: [config]
rimrock: {set: {waitSeconds: 1}}
healthChecks: [{path: /_cluster/health, intervalSeconds: 5, maxConsecutiveFailures: 0}]
taskKillGracePeriodSeconds: 60
env:
  ES_JAVA_HOME: /usr
command: |
  export ES_PATH_CONF=$MESOS_SANDBOX/config
  # A replacement must join the existing cluster, and never form a new one.
  [ "$RIMROCK_MEMBER_REPLACES" ] || bootstrap=-Ecluster.initial_master_nodes=$RIMROCK_MEMBERS
  exec /opt/elasticsearch/bin/elasticsearch $bootstrap
