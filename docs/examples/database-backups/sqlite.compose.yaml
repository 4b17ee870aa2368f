services:
  sqlite:
    image: my-app
    volumes: [sqlite-data:/data, sqlite-dump:/dump]
    entrypoint: [sh, -c]
    command:
      - |
        set -e
        if [ ! -e /data/current ] && ls /data/*.db 2>/dev/null; then
          echo "Move the existing database into the subdirectory current of its volume." >&2; exit 1
        fi
        if [ ! -e /data/current ]; then
          rm -rf /data/loading
          cp -a /dump /data/loading
          sync
          mv /data/loading /data/current
        fi
        exec my-app
    healthcheck:
      test: test -e /data/current
      interval: 5s
      start_period: 24h
    x-rimrock:
      backup:
        schedule: "0 3 * * *"
        repository: s3:https://ACCOUNT.r2.cloudflarestorage.com/backups
        secrets: {RESTIC_PASSWORD: backup-password, AWS_ACCESS_KEY_ID: r2-id, AWS_SECRET_ACCESS_KEY: r2-key}
        volumes: [sqlite-dump]
        command: |
          set -e
          cd /data/current
          rm -f /dump/*
          for db in *.db; do
            sqlite3 -readonly "$$db" '.timeout 60000' '.backup /dump/copy.tmp'
            chown "$$(stat -c %u:%g "$$db")" /dump/copy.tmp
            chmod "$$(stat -c %a "$$db")" /dump/copy.tmp
            mv /dump/copy.tmp "/dump/$$db"
          done
volumes:
  sqlite-data:
  sqlite-dump:
