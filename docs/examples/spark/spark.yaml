kind: service
name: spark-master
cpus: 0.5
mem: 640M
ports: [31077, 31080] # Applications and workers, web UI.
healthChecks: [{path: /json/, portIndex: 1, intervalSeconds: 5}]
env:
  SPARK_HOME: /opt/spark
  SPARK_DAEMON_MEMORY: 256m
  SPARK_MASTER_OPTS: -Dspark.master.rest.enabled=false
command: exec $SPARK_HOME/bin/spark-class org.apache.spark.deploy.master.Master --host $HOST --port $PORT0 --webui-port $PORT1
---
kind: service
name: spark-worker
cpus: 2
mem: 2G # The worker, 1G of executor heap, and Python.
ports: [rpc, ui]
env:
  SPARK_HOME: /opt/spark
  SPARK_DAEMON_MEMORY: 256m
command: >
  exec $SPARK_HOME/bin/spark-class org.apache.spark.deploy.worker.Worker --host $HOST --port $PORT_RPC --webui-port $PORT_UI
  --cores 2 --memory 1G --work-dir $PWD/work spark://spark-master.marathon.mesos:31077
rimrock:
  pool:
    max: 3
    # The master does not report how many cores applications want, so ask for one more than they use.
    demand:
      from: /spark-master
      command: curl -sf $HOST:31080/json/ | jq 'if .activeapps == [] then 0 else .coresused + 1 end'
    perInstance: 2 # Cores.
    busy:
      command: curl -sf $HOST:$PORT_UI/json/ | jq -e '.coresused > 0'
    idleSeconds: 30
