kind: job
name: backup
schedule: {cron: "30 2 * * *", zone: Europe/Paris}
unreachableSeconds: 120    # if its machine dies, start elsewhere
retries: 2
mem: 128M
files: [backup.mjs]
command: node backup.mjs
env:
  REDISCLI_AUTH: {secret: db-password}
