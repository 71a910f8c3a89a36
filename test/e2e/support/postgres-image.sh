#!/usr/bin/env bash
# postgres-image.sh 15|17 OUT.tar
# Builds a root file system for `docker import` with the PostgreSQL server and clients of Debian 12 or 13. Like the official
# image, `start-postgres` initializes $PGDATA if that is empty, with the password in $POSTGRES_PASSWORD.
set -euo pipefail
version=$1 out=$2 here=$(dirname "$(readlink -f "$0")")
. "$here/../../support/cache.sh"
[ ! "$out" -nt "$0" ] || exit 0
rootfs=$(mktemp -d)
trap 'rm -rf "$rootfs"' EXIT
programs=(usr/lib/postgresql/"$version"/{bin/{postgres,initdb,psql,pg_dump,pg_restore,pg_isready},lib/{plpgsql,dict_snowball}.so})

if [ "$version" = 15 ]; then
  files=$cache/postgres
  copy_programs "$rootfs" "${programs[@]/#/$files/}"
else
  # These programs need the C library of their own release.
  files=$cache/postgres-17
  fetch() { UNPACK_DEPENDENCIES=yes bash "$here/../../support/unpack-packages.sh" "$1" trixie postgresql-17 tzdata; }
  exists() { [ -x "$1/${programs[0]}" ]; }
  cached postgres-17 fetch exists
  libraries=$(echo "$files"/usr/lib/*-linux-gnu)
  loader=$(echo "$libraries"/ld-linux-*.so.?)
  # shellcheck disable=SC2046
  copy_files "$rootfs" "${programs[@]/#/$files/}" $(for program in "${programs[@]}"; do
    "$loader" --library-path "$libraries" --list "$files/$program"
  done | awk '$2 == "=>" && $1 !~ /ld-linux/ {print $3}' | sort -u)
  for directory in lib lib64; do install -D -t "$rootfs/$directory" "$loader"; done
fi
copy_files "$rootfs" "$files/usr/share/postgresql/$version"/{*.*,timezonesets,tsearch_data/*.stop,extension/plpgsql*} \
  "$files/usr/share/zoneinfo/UTC"
node "$here/shrink-icu.ts" "$rootfs"
copy_busybox "$rootfs"
install -d -m 1777 "$rootfs/tmp"
install -d -m 700 -o 999 -g 999 "$rootfs/var/lib/postgresql/data"
mkdir -p "$rootfs/etc"
printf 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n' >"$rootfs/etc/passwd"
printf 'root:x:0:\npostgres:x:999:\n' >"$rootfs/etc/group"
cat >"$rootfs/bin/start-postgres" <<'TEXT'
#!/bin/sh -e
[ "$(id -u)" != 0 ] || exec start-stop-daemon -S -c postgres -n none -a "$0"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb --auth=trust --no-locale --wal-segsize=1 --pwfile=/tmp/password
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c jit=off
TEXT
chmod 755 "$rootfs" "$rootfs/bin/start-postgres"
tar -C "$rootfs" --numeric-owner -cf "$out.$$" .
mv "$out.$$" "$out"
