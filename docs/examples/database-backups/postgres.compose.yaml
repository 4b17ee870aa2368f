services:
  postgres:
    image: postgres:17
    environment: {PGDATA: /var/lib/postgresql/data/current}
    volumes: [postgres-data:/var/lib/postgresql/data, postgres-dump:/dump]
    entrypoint: [sh, -c]
    command:
      - |
        set -e
        if [ ! -e "$$PGDATA" ] && [ -e "$${PGDATA%/*}/PG_VERSION" ]; then
          echo "Move the existing database into the subdirectory current of its volume." >&2; exit 1
        fi
        if [ -e /dump/all.sql ] && [ ! -e "$$PGDATA" ]; then
          new=$$PGDATA.loading admin=$${POSTGRES_USER:-postgres}
          rm -rf "$$new"
          install -d -o postgres "$$new"
          gosu postgres initdb -U "$$admin" $$POSTGRES_INITDB_ARGS "$$new"
          echo 'host all all all scram-sha-256' >>"$$new/pg_hba.conf"
          gosu postgres pg_ctl start -D "$$new" -o "-h ''"
          psql -q -U "$$admin" -d postgres -v ON_ERROR_STOP=1 -f /dump/all.sql
          gosu postgres pg_ctl stop -D "$$new" -t 3600
          mv "$$new" "$$PGDATA"
        fi
        exec docker-entrypoint.sh postgres
    healthcheck:
      test: pg_isready -h 127.0.0.1
      interval: 5s
      start_period: 24h
    x-rimrock:
      env: {POSTGRES_PASSWORD: {secret: db-password}}
      backup:
        schedule: "0 3 * * *"
        repository: s3:https://ACCOUNT.r2.cloudflarestorage.com/backups
        secrets: {RESTIC_PASSWORD: backup-password, AWS_ACCESS_KEY_ID: r2-id, AWS_SECRET_ACCESS_KEY: r2-key}
        volumes: [postgres-dump]
        command: |
          set -e
          admin=$${POSTGRES_USER:-postgres}
          pg_dumpall -h 127.0.0.1 -U "$$admin" --quote-all-identifiers -f /dump/all.tmp
          # initdb creates this role, so creating it again would stop the loading.
          sed -i "1,/^ALTER ROLE \"$$admin\" /{/^CREATE ROLE \"$$admin\";/d}" /dump/all.tmp
          mv /dump/all.tmp /dump/all.sql
volumes:
  postgres-data:
  postgres-dump:
