#!/bin/sh -e
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  initdb --auth-host scram-sha-256 --auth-local trust --pwfile /run/secrets/db_password --no-locale -E UTF8 --no-sync
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  if [ -e /dump/db.sql ]; then
    pg_ctl start -o "-h '' -k /tmp" && psql -h /tmp -f /dump/db.sql && pg_ctl stop
  fi
fi
exec postgres -h '*' -k /tmp -c jit=off
