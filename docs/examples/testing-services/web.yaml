kind: service
name: web
role: prod
instances: 2
cpus: 1
mem: 256M
command: ./serve --version 1
ports: [http]
env:
  PASSWORD: {secret: db-password}
healthChecks:
  - {path: /health}
rimrock: {deadlineSeconds: 300}
