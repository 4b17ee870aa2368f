kind: service
name: sqlite
image: my-app
networks: [{name: rimrock-private}]
volumes:
  - {name: data, size: 1G, path: /data}
  - {name: dump, size: 1G, path: /dump}
command: |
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
healthChecks:
  - {protocol: COMMAND, command: {value: test -e /data/current}, intervalSeconds: 5, gracePeriodSeconds: 86400}
rimrock:
  backup:
    schedule: "0 3 * * *"
    repository: s3:https://ACCOUNT.r2.cloudflarestorage.com/backups
    secrets: {RESTIC_PASSWORD: backup-password, AWS_ACCESS_KEY_ID: r2-id, AWS_SECRET_ACCESS_KEY: r2-key}
    volumes: [dump]
    command: |
      set -e
      cd /data/current
      rm -f /dump/*
      for db in *.db; do
        sqlite3 -readonly "$db" '.timeout 60000' '.backup /dump/copy.tmp'
        chown "$(stat -c %u:%g "$db")" /dump/copy.tmp
        chmod "$(stat -c %a "$db")" /dump/copy.tmp
        mv /dump/copy.tmp "/dump/$db"
      done
