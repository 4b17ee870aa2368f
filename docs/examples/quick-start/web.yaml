kind: service
name: web
command: exec python3 -m http.server $PORT_HTTP
instances: 2
cpus: 0.1
mem: 64M
ports: [http]
healthChecks: [{path: /, intervalSeconds: 2}]
