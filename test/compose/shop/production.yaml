# Rimrock's settings for compose.yaml, on three machines.
x-rimrock:
  constraints: [[hostname, IS, node1]]

services:
  proxy:
    ports: !reset []
    expose: [80]
    x-rimrock: {hosts: [shop.example.test]}
  web:
    deploy: {replicas: 2}
    expose: [8000]
    x-rimrock:
      hosts: [api.example.test]
      constraints: [[hostname, UNLIKE, node3]]
  db:
    volumes: [dump:/dump]
    x-rimrock:
      constraints: [[hostname, LIKE, "${DB_MACHINES:-.*}"]]
      offline: always
      backup:
        schedule: "0 0 29 2 *"
        repository: s3:http://10.77.0.1:9000/backups
        secrets: {RESTIC_PASSWORD: key, AWS_ACCESS_KEY_ID: key, AWS_SECRET_ACCESS_KEY: key}
        command: pg_dump -h /tmp -f /dump/db.sql
        volumes: [dump]

volumes:
  dump:
