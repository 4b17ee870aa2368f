x-base: &base
  build: .
  hostname: probe
  ulimits: {nofile: {soft: 500, hard: 900}}
  shm_size: 32m
  stop_signal: SIGKILL

services:
  plain:
    <<: *base
    hostname: plain
    ports: ["8001:80"]
  arguments:
    <<: *base
    hostname: arguments
    ports: ["8002:80"]
    command: ["a b", "$$HOME", "", "1.10"]
    environment: {PRICE: "5$$", dotted.name: "yes", EMPTY: "", UNSET: null}
    volumes: [/app/modules, ./app:/app]
    configs: [settings]
    secrets: [token]
  locked:
    <<: *base
    ports: ["8003:80"]
    entrypoint: []
    command: sh /probe.sh own
    user: "1234:5678"
    working_dir: /new/folder
    read_only: true
    tmpfs: ["/tmp:size=8m"]
    cap_drop: [ALL]
    cap_add: [CHOWN]
    pids_limit: 50
    extra_hosts: ["legacy:192.0.2.9"]

configs:
  settings: {content: "token=${TOKEN}\n"}

secrets:
  token: {environment: TOKEN}
