#!/bin/sh -e
# Initializes an empty data directory, and imports the dumps through a server that accepts no TCP connections. A later
# start skips all of that, even if the import did not finish.
if [ "$(id -u)" = 0 ]; then
  chown -R postgres:postgres "$PGDATA"
  chmod 700 "$PGDATA"
  exec su -p postgres -c 'exec "$0" "$@"' -- "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  [ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
  user=${POSTGRES_USER:-postgres}
  database=${POSTGRES_DB:-$user}
  echo "$POSTGRES_PASSWORD" >/tmp/password
  TZ=UTC initdb --username="$user" --pwfile=/tmp/password --auth=trust --no-locale --encoding=UTF8 --wal-segsize=1
  echo 'host all all all password' >>"$PGDATA/pg_hba.conf"
  printf "listen_addresses = '*'\njit = off\n" >>"$PGDATA/postgresql.conf"
  "$@" -c listen_addresses= &
  until pg_isready -q; do kill -0 $!; sleep 0.2; done
  [ "$database" = postgres ] || psql -U "$user" -d postgres -c "CREATE DATABASE \"$database\""
  for dump in /docker-entrypoint-initdb.d/*.sql; do [ ! -e "$dump" ] || psql -U "$user" -d "$database" -v ON_ERROR_STOP=1 -f "$dump"; done
  kill $!
  wait $!
fi
exec "$@"
