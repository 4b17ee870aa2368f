kind: service
name: infinispan
instances: 3
cpus: 0.5
mem: 640M
ports: [31222, 31800, 31801] # Clients, peers, failure detection. Fixed ports also keep the members on separate machines.
volumes: [{name: data, size: 1G}]
files: [conf]
rimrock: {set: {waitSeconds: 600}, deadlineSeconds: 1800} # Members join one at a time.
healthChecks: [{path: /rest/v2/container/health/status, intervalSeconds: 5, maxConsecutiveFailures: 0}]
taskKillGracePeriodSeconds: 60
command: |
  # Wait until the others have dropped this member's predecessor. If that was their coordinator,
  # a member that starts earlier may form its own cluster, and miss the cache definitions.
  ready=infinispan.marathon.mesos
  while getent hosts $ready >/dev/null; do
    curl -fsm 5 $ready:31222/rest/v2/container | grep -vqF "\"$RIMROCK_MEMBER_NAME\"" && break
    sleep 2
  done
  # The others then rebalance, which can hang if a member joins in the middle.
  [ -z "$RIMROCK_MEMBER_REPLACES" ] || sleep 60
  exec java -Xmx256m -XX:+ExitOnOutOfMemoryError -Djava.util.logging.manager=org.infinispan.server.loader.LogManager \
    -Djgroups.dns.query=$RIMROCK_MEMBERS -Dsun.net.inetaddr.ttl=1 -Dsun.net.inetaddr.negative.ttl=1 \
    -Djgroups.bind.address=$RIMROCK_MEMBER_NAME -Djgroups.bind.port=31800 -Djgroups.fd.port-offset=1 \
    -cp '/opt/infinispan/lib/*' org.infinispan.server.Bootstrap --server-root=$MESOS_SANDBOX
