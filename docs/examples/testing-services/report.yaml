kind: job
name: report
schedule: {cron: "30 2 * * *", zone: Asia/Tokyo}
retries: 2
command: ./report
