#!/bin/sh -e
# Initializes an empty data directory.
if [ "$(id -u)" = 0 ]; then
  chown -R postgres:postgres "$PGDATA"
  chmod 700 "$PGDATA"
  exec su -p postgres -c 'exec "$0" "$@"' -- "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  TZ=UTC initdb --username=postgres --pwfile=/tmp/password --auth=trust --no-locale --wal-segsize=1
  echo 'host all all all password' >>"$PGDATA/pg_hba.conf"
  printf "listen_addresses = '*'\njit = off\n" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
