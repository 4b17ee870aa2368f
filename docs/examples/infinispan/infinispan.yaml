kind: service
name: infinispan
instances: 3
cpus: 0.5
mem: 640M
ports: [31222, 31800, 31801] # Clients, peers, failure detection. Fixed ports also keep the members on separate machines.
volumes: [{name: data, size: 1G}]
files: [conf]
rimrock: {set: {waitSeconds: 600}, deadlineSeconds: 1800} # A new member finds the cluster through the ready members.
healthChecks: [{path: /rest/v2/container/health/status, intervalSeconds: 5, maxConsecutiveFailures: 0}]
taskKillGracePeriodSeconds: 60
command: |
  # The others need up to a minute to notice a lost coordinator. A replacement that starts earlier
  # may form its own cluster, and miss the cache definitions.
  [ -z "$RIMROCK_MEMBER_REPLACES" ] || sleep 75
  mkdir -p lib # The server does not start without its folder for extensions.
  exec java -Xmx256m -XX:+ExitOnOutOfMemoryError -Djava.util.logging.manager=org.infinispan.server.loader.LogManager \
    -Djgroups.dns.query=infinispan.marathon.mesos \
    -Djgroups.bind.address=$RIMROCK_MEMBER_NAME -Djgroups.bind.port=31800 -Djgroups.fd.port-offset=1 \
    -cp '/opt/infinispan/lib/*' org.infinispan.server.Bootstrap --server-root=$MESOS_SANDBOX
