#!/bin/sh -e
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  initdb --auth scram-sha-256 --pwfile /run/secrets/db_password --no-locale -E UTF8 --no-sync
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec postgres -h '*' -k /tmp -c jit=off
