kind: service
name: barriers # The ZooKeeper that comes with Hama. It holds only the state of running jobs.
cpus: 0.25
mem: 256M
ports: [31410]
healthChecks: [{protocol: TCP, intervalSeconds: 5, maxConsecutiveFailures: 0}]
command: exec /opt/hama/bin/java -Xmx128m -cp '/opt/hama/lib/*' org.apache.zookeeper.server.ZooKeeperServerMain 31410 data
---
kind: service
name: bspmaster
dependencies: [/barriers]
cpus: 0.5
mem: 512M
ports: [31400, 31413] # Clients, web.
files: [conf]
rimrock: {set: {}} # A set of one has a DNS name before it is healthy.
healthChecks: [{protocol: TCP, portIndex: 1, intervalSeconds: 5, maxConsecutiveFailures: 0}]
env: {CLASSPATH: "conf:/opt/hama/lib/*"}
command: exec /opt/hama/bin/java -Xmx256m org.apache.hama.BSPMasterRunner
---
kind: service
name: groom
dependencies: [/bspmaster]
instances: 2
cpus: 1
mem: 768M
ports: [31500, 31501, 31517] # Peers also listen on 61001, which Hama does not let you change.
files: [conf]
rimrock: {set: {waitSeconds: 1, replaceAfterSeconds: 60}}
healthChecks: [{protocol: MESOS_TCP, portIndex: 1, intervalSeconds: 5, maxConsecutiveFailures: 0}]
# Peers run in other directories, so they need an absolute class path.
command: exec /opt/hama/bin/java -Xmx256m -cp "$PWD/conf:/opt/hama/lib/*" -Dhama.log.dir=$PWD org.apache.hama.GroomServerRunner
