kind: job
name: disk-usage
schedule: {cron: "30 2 * * *", zone: Europe/Paris}
unreachableSeconds: 120    # if its machine dies, start elsewhere
command: df -h .
retries: 2
