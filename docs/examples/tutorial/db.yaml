kind: service
name: db
cpus: 0.2
mem: 128M
ports: [redis]                        # any free port, passed as $PORT_REDIS
env:
  PASSWORD: {secret: db-password}
volumes:
  - {name: data, size: 100M}          # persistent, at ./data
command: |
  exec redis-server - <<END
  port $PORT_REDIS
  requirepass $PASSWORD
  dir data
  appendonly yes
  repl-diskless-sync-delay 0
  END
healthChecks:
  - {protocol: TCP, intervalSeconds: 1}
