#!/bin/sh -e
# Initializes an empty data directory, and imports the dumps through a server that accepts no TCP connections. A later
# start skips all of that, even if the import did not finish.
if [ "$(id -u)" = 0 ]; then
  chown -R mysql:mysql /var/lib/mysql
  exec su -p mysql -c 'exec "$0" "$@"' -- "$0" "$@"
fi
if [ ! -d /var/lib/mysql/mysql ]; then
  cd /usr/share/mysql
  {
    printf '%s;\n' 'CREATE DATABASE mysql' 'USE mysql' 'SET @auth_root_socket=NULL'
    cat mysql_system_tables.sql mysql_performance_tables.sql mysql_system_tables_data.sql
  } | "$@" --bootstrap
  "$@" --skip-networking &
  until mariadb -u root -e 'SELECT 1' >/dev/null 2>&1; do sleep 0.5; done
  mariadb -u root -e "CREATE DATABASE $MARIADB_DATABASE;
    GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER IDENTIFIED BY '$MARIADB_PASSWORD'"
  for dump in /docker-entrypoint-initdb.d/*.sql; do [ ! -e "$dump" ] || mariadb -u root "$MARIADB_DATABASE" <"$dump"; done
  [ -z "${MARIADB_ROOT_PASSWORD:-}" ] || mariadb -u root -e "SET PASSWORD = PASSWORD('$MARIADB_ROOT_PASSWORD')"
  kill $!
  wait $!
fi
exec "$@"
