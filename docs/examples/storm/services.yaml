kind: service
name: storm-nimbus
cpus: 0.5
mem: 1G
ports: [31627]
volumes: [{name: data, size: 1G}]
files: ["storm.yaml:conf/storm.yaml"]
rimrock: {set: {}}
healthChecks: [{protocol: TCP, intervalSeconds: 2, maxConsecutiveFailures: 0}]
command: |
  exec /opt/java25/bin/java -Xmx384m -cp 'conf:/opt/storm/lib/*' -Dstorm.home=$PWD \
    -Dstorm.options=storm.local.hostname=$RIMROCK_MEMBER_NAME org.apache.storm.daemon.nimbus.Nimbus
---
kind: service
name: storm-demand
cpus: 0.25
mem: 384M
ports: [http]
files: [storm.yaml, Demand.java]
healthChecks: [{protocol: MESOS_HTTP, intervalSeconds: 5}]
command: exec /opt/java25/bin/java -Xmx128m -cp '/opt/storm/lib/*' Demand.java $PORT_HTTP
---
kind: service
name: storm-supervisor
cpus: 1
mem: 1280M
ports: [slot, thrift] # One slot each, so the pool has one instance for each worker.
constraints: [[hostname, GROUP_BY]]
files: ["storm.yaml:conf/storm.yaml", "worker.xml:log4j2/worker.xml"]
rimrock:
  pool:
    max: 10
    demand: {from: /storm-demand, command: curl -fsS 127.0.0.1:$PORT_HTTP}
    busy: {command: 'test -n "$(ls data/workers)"'}
    idleSeconds: 30
env: {STORM_EXT_CLASSPATH: /opt/storm/lib/*, JAVA_HOME: /opt/java25}
command: |
  exec /opt/java25/bin/java -Xmx128m -cp "conf:$STORM_EXT_CLASSPATH" -Dstorm.home=$PWD \
    "-Dstorm.options=supervisor.slots.ports=[$PORT_SLOT],supervisor.thrift.port=$PORT_THRIFT" \
    org.apache.storm.daemon.supervisor.Supervisor
