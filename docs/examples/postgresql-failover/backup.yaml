kind: service
name: /shop/backup
user: postgres
cpus: 0.2
mem: 256M
networks: [{name: rimrock-private}]
volumes: [{name: dump, size: 10G}]
env: {PGHOST: db, PGUSER: shop, PGDATABASE: shop, PGPASSWORD: {secret: postgres-shop}}
command: exec sleep infinity
rimrock:
  backup:
    schedule: "0 3 * * *"
    repository: /mnt/backups/postgres
    secrets: {RESTIC_PASSWORD: postgres-backup}
    command: pg_dump --format custom --compress 0 -f dump/shop.tmp && mv dump/shop.tmp dump/shop.dump
