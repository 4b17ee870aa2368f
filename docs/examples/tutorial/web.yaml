kind: service
name: web
cpus: 0.1
mem: 128M
files: [server.mjs]                   # stored with each version
command: exec node server.mjs
ports: [http]
dependencies: [db]
env:
  PASSWORD: {secret: db-password}
healthChecks:
  - {path: /health, intervalSeconds: 1}
constraints: [[hostname, UNIQUE]]     # at most one instance per machine
rimrock: {crashLimit: 3}              # roll an update back after three crashes
