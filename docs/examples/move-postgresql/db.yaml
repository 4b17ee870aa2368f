kind: service
name: db
user: postgres
cpus: 0.5
mem: 256M
command: |
  bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
  test -e data/pg/PG_VERSION || $bin/initdb -D data/pg
  exec $bin/postgres -D data/pg -p $PORT_SQL -k ''
ports: [sql]
volumes: [{name: data, size: 500M}]
healthChecks:
  - {protocol: COMMAND, command: {value: "pg_isready -h localhost -p $PORT_SQL"}, intervalSeconds: 1}
taskKillGracePeriodSeconds: 30
constraints: [[hostname, IS, node1]]
