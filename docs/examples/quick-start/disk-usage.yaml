kind: job
name: disk-usage
schedule: {cron: "30 2 * * *", zone: Europe/Paris}
command: df -h .
retries: 2
