kind: service
name: resourcemanager
cpus: 0.5
mem: 768M
ports: [31088, 31030, 31031, 31032, 31033]
files: [conf]
rimrock: {set: {}} # A set of one has a DNS name before it is healthy.
healthChecks: [{path: /ws/v1/cluster/info, intervalSeconds: 5, maxConsecutiveFailures: 0}]
env:
  CLASSPATH: conf:/opt/yarn/lib/*
  JAVA_HOME: /usr
  JDK_JAVA_OPTIONS: --add-opens=java.base/java.lang=ALL-UNNAMED
command: exec java -Xmx384m org.apache.hadoop.yarn.server.resourcemanager.ResourceManager
---
kind: service
name: nodemanager
dependencies: [/resourcemanager]
cpus: 2
mem: 1536M # The NodeManager, and two containers of 512 MB.
ports: [http, rpc, localizer, shuffle]
files: [conf]
healthChecks: [{path: /ws/v1/node/info, intervalSeconds: 5, maxConsecutiveFailures: 0}]
env:
  CLASSPATH: conf:/opt/yarn/lib/*
  JAVA_HOME: /usr
  JDK_JAVA_OPTIONS: --add-opens=java.base/java.lang=ALL-UNNAMED
command: HADOOP_CONF_DIR=$PWD/conf exec java -Xmx256m org.apache.hadoop.yarn.server.nodemanager.NodeManager
rimrock:
  pool:
    max: 10
    perInstance: 2
    idleSeconds: 30
    demand:
      from: /resourcemanager
      command: curl -fsS localhost:31088/ws/v1/cluster/metrics | jq '.clusterMetrics | .containersPending + .containersAllocated'
    # Not only while containers run: a NodeManager serves the output of its maps until their job ends.
    busy:
      command: apps=$(curl -fsS localhost:$PORT_HTTP/ws/v1/node/apps) || exit 2; echo "$apps" | grep -q application_
