kind: service
name: buildbot
cpus: 0.5
mem: 512M
ports: [31989]
volumes: [{name: data, size: 1G}]
files: [master.cfg]
env:
  PASSWORD: {secret: buildbot-password}
  WORKERS: node1 node2 node3 node4 # The hostnames of your machines.
healthChecks: [{protocol: TCP, intervalSeconds: 5}]
command: |
  set -e
  [ -e data/buildbot.tac ] || buildbot create-master --relocatable data
  cp master.cfg data
  exec buildbot start --nodaemon data
---
kind: service
name: buildbot-worker
cpus: 1
mem: 512M
constraints: [[hostname, UNIQUE]]
env:
  PASSWORD: {secret: buildbot-password}
command: |
  set -e
  buildbot-worker create-worker --maxdelay 10 worker buildbot.marathon.mesos:31989 "$HOST" "$PASSWORD"
  exec buildbot-worker start --nodaemon worker
rimrock:
  pool:
    max: 3
    demand:
      from: /buildbot
      command: sqlite3 -cmd '.timeout 5000' data/state.sqlite 'select count(*) from buildrequests where not complete'
    busy: {command: test -e building}
    idleSeconds: 20
