services:
  mariadb:
    image: mariadb:10.11
    volumes: [mariadb-data:/var/lib/mysql, mariadb-dump:/dump]
    entrypoint: [sh, -c]
    command:
      - |
        set -e
        data=/var/lib/mysql/current new=/var/lib/mysql/loading
        if [ ! -e $$data ] && [ -e /var/lib/mysql/ibdata1 ]; then
          echo "Move the existing database into the subdirectory current of its volume." >&2; exit 1
        fi
        if [ -e /dump/all.sql ] && [ ! -e $$data ]; then
          rm -rf $$new
          mariadb-install-db --user=mysql --datadir=$$new --skip-test-db
          mariadbd --user=mysql --datadir=$$new --skip-networking --max-allowed-packet=1G &
          until mariadb-admin --silent ping; do kill -0 $$!; sleep 1; done
          mariadb --max-allowed-packet=1G </dump/all.sql
          kill $$!
          wait $$!
          mv $$new $$data
        fi
        exec docker-entrypoint.sh mariadbd --datadir=$$data
    healthcheck:
      test: MYSQL_PWD=$$MARIADB_ROOT_PASSWORD mariadb-admin -h 127.0.0.1 ping
      interval: 5s
      start_period: 24h
    x-rimrock:
      env: {MARIADB_ROOT_PASSWORD: {secret: db-password}}
      backup:
        schedule: "0 3 * * *"
        repository: s3:https://ACCOUNT.r2.cloudflarestorage.com/backups
        secrets: {RESTIC_PASSWORD: backup-password, AWS_ACCESS_KEY_ID: r2-id, AWS_SECRET_ACCESS_KEY: r2-key}
        volumes: [mariadb-dump]
        command: |
          set -e
          export MYSQL_PWD="$$MARIADB_ROOT_PASSWORD"
          dump='mariadb-dump -h 127.0.0.1 --single-transaction --hex-blob --max-allowed-packet=1G'
          # The users come first, because a view may not load without its owner.
          $$dump --databases mysql --flush-privileges >/dump/all.tmp
          $$dump --all-databases --routines --events >>/dump/all.tmp
          mv /dump/all.tmp /dump/all.sql
volumes:
  mariadb-data:
  mariadb-dump:
