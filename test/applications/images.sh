#!/usr/bin/env bash
# images.sh DIRECTORY
# Builds the root file systems mariadb.tar, postgres.tar, redis.tar, rabbitmq.tar and notes.tar for `docker import`, from
# Debian's programs. Each server's entry point is in servers/, and follows the conventions of its official image.
set -euo pipefail
out=$1
here=$(dirname "$(readlink -f "$0")")
. "$here/../support/cache.sh"
servers=$cache/servers
[ -e "$out/notes.tar" ] && [ -z "$(find "$0" "$here/servers" -newer "$out/notes.tar")" ] && exit 0
bash "$here/packages.sh"
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
postgres=15 postgres_files=$cache/postgres/usr redis=$cache/programs/usr/bin

add() { copy_files "$root" "$@"; }
add_programs() { copy_programs "$root" "$@"; }
begin() { # begin NAME USER HOME
  name=$1 root=$work/$1
  copy_busybox "$root"
  install -d -m 1777 "$root/tmp"
  install -d "$root/etc"
  install -d -o 999 -g 999 "$root$3"
  printf 'root:x:0:0::/root:/bin/sh\n%s:x:999:999::%s:/bin/sh\n' "$2" "$3" >"$root/etc/passwd"
  printf 'root:x:0:\n%s:x:999:\n' "$2" >"$root/etc/group"
  [ ! -e "$here/servers/$name.sh" ] || install "$here/servers/$name.sh" "$root/bin/docker-entrypoint.sh"
}
finish() {
  chmod 755 "$root"
  tar -C "$root" --numeric-owner -cf "$out/$name.tar.$$" .
  mv "$out/$name.tar.$$" "$out/$name.tar"
}

begin mariadb mysql /var/lib/mysql
add_programs "$servers"/usr/{sbin/mariadbd,bin/mariadb}
add "$servers"/usr/share/mysql/{english,mysql_{system_tables,system_tables_data,performance_tables}.sql}
install -d -o 999 -g 999 "$root/run/mysqld"
printf '[mariadbd]\nskip-name-resolve\ninnodb-log-file-size=4M\ninnodb-buffer-pool-size=16M\n' >"$root/etc/my.cnf"
finish

begin postgres postgres /var/lib/postgresql/data
add_programs "$postgres_files/lib/postgresql/$postgres"/{bin/{postgres,initdb,pg_isready,psql},lib/{plpgsql,dict_snowball}.so}
add "$postgres_files/share/postgresql/$postgres"/{*.*,timezonesets,tsearch_data/*.stop,extension/plpgsql*} "$postgres_files/share/zoneinfo/UTC"
for program in postgres initdb pg_isready psql; do ln -s "/usr/lib/postgresql/$postgres/bin/$program" "$root/bin/"; done
install -d -o 999 -g 999 "$root/var/run/postgresql"
finish

begin redis redis /data
add_programs "$redis"/redis-{server,cli}
finish

begin rabbitmq rabbitmq /var/lib/rabbitmq
add_programs "$servers"/usr/lib/erlang/{erts-*/bin/{beam.smp,erlexec,erl_child_setup,epmd,inet_gethost},lib/crypto-*/priv/lib/crypto.so}
cp -a "$servers"/usr/lib/{erlang,rabbitmq} "$root/usr/lib/"
rm -r "$root"/usr/lib/rabbitmq/lib/*/plugins/{rabbitmq_{management,peer,prometheus,web,auth,aws,shovel,federation,top,tracing,stream_management},eetcd,gun,jose}*
ln -s /usr/lib/erlang/bin/{erl,escript} "$root/bin/"
install -d "$root/usr/bin" "$root/etc/rabbitmq"
ln -s /bin/env "$root/usr/bin/env"
printf 'loopback_users.guest = false\nlog.console = true\nlog.file = false\n' >"$root/etc/rabbitmq/rabbitmq.conf"
echo '[rabbitmq_stomp].' >"$root/etc/rabbitmq/enabled_plugins"
install -d -o 999 -g 999 "$root/var/log/rabbitmq"
finish

begin notes www /uploads
add_programs "$servers/usr/bin/mariadb" "$postgres_files/lib/postgresql/$postgres/bin/psql" "$redis/redis-cli"
ln -s "/usr/lib/postgresql/$postgres/bin/psql" "$root/bin/"
finish
