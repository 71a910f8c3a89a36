#!/usr/bin/env bash
# Builds stand-ins for python:3.13-slim and postgres:17 from Debian 13's packages, as archives for `docker load` in
# /var/cache/shoal/django-images. Prints nothing if they already exist.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
checkout=$(readlink -f "$here/../../..")
. "$here/../stand-ins.sh"
entrypoint=$checkout/test/applications/servers/postgres.sh
postgres_image=$checkout/test/e2e/support/postgres-image.sh

# provide_distribution NAME VERSION: registers a distribution of PyPI whose content Debian has under another name.
provide_distribution() {
  local directory=$packages/${1//-/_}-$2.dist-info
  mkdir "$directory"
  printf 'Metadata-Version: 2.1\nName: %s\nVersion: %s\n' "$1" "$2" >"$directory/METADATA"
}
# console_script NAME MODULE FUNCTION: adds a command as pip would.
console_script() {
  printf '#!/usr/local/bin/python\nimport sys\nfrom %s import %s\nsys.exit(%s())\n' "$2" "$3" "$3" |
    install /dev/stdin "$root/usr/local/bin/$1"
}

# The example's requirements are already installed, so its own `pip install` succeeds without a network.
build_python() {
  local debian=$work/debian packages=$work/root/usr/lib/python3/dist-packages
  UNPACK_DEPENDENCIES=yes bash "$checkout/test/support/unpack-packages.sh" "$debian" trixie \
    python3-{celery,django,gunicorn,pip,psycopg,psycopg-c,redis}
  begin nobody 65534
  mkdir "$root/usr/share"
  mv "$debian"/lib{,64} "$root"
  mv "$debian"/usr/lib{,64} "$root/usr"
  mv "$debian"/usr/bin/{python3,python3.13,pip} "$root/usr/bin"
  mv "$debian/usr/share/zoneinfo" "$root/usr/share"
  cat "$debian"/usr/share/ca-certificates/mozilla/*.crt | install -D -m 644 /dev/stdin "$root/etc/ssl/certs/ca-certificates.crt"
  # Every host of a test copies and hashes the image, so it omits large parts that the example does not load.
  rm -r "$root"/usr/lib/*-linux-gnu/{gconv,libdb-*,libsqlite3*} "$packages"/{ephem*,django/contrib}
  find "$packages/django/conf/locale" -mindepth 1 -maxdepth 1 -type d ! -name en -exec rm -r {} +
  rm "$root/usr/lib/python3.13/"{EXTERNALLY-MANAGED,sitecustomize.py}
  ln -s /usr/bin/python3 "$root/usr/local/bin/python"
  console_script celery celery.__main__ main
  console_script gunicorn gunicorn.app.wsgiapp run
  provide_distribution psycopg-binary "$(sed -n 's/^Version: //p' "$packages"/psycopg-*.dist-info/METADATA)"
  provide_distribution tzdata 2025.2
  printf '[global]\nno-index = true\ndisable-pip-version-check = true\n' >"$root/etc/pip.conf"
  # As after an installation by pip, the packages have bytecode. Otherwise each process would compile them again.
  attempt 'cannot compile the Python packages' chroot "$root" /usr/bin/python3 -m compileall -q -x '/(pip|test|wheel)/' /usr/lib/python3{,.13}
  finish python:3.13-slim '"Cmd":["python3"]' '"LANG=C.UTF-8"'
}

build_postgres() {
  local data=/var/lib/postgresql/data
  bash "$postgres_image" 17 "$work/postgres.tar"
  begin postgres 999
  tar -C "$root" --numeric-owner -xf "$work/postgres.tar" --exclude ./bin --exclude ./etc
  ln -s /usr/lib/postgresql/17/bin/{postgres,initdb,pg_dump,pg_isready,pg_restore,psql} "$root/usr/bin/"
  install -d -o 999 -g 999 "$root/var/run/postgresql"
  install "$entrypoint" "$root/bin/docker-entrypoint.sh"
  finish postgres:17 "$(server 5432 $data postgres),\"StopSignal\":\"SIGINT\"" "\"PGDATA=$data\",\"PG_MAJOR=17\""
}

inputs() { cat "$here/../stand-ins.sh" "$entrypoint" "$postgres_image" | cksum; }
build() {
  out=$1 work=$1/work
  build_python
  build_postgres
  rm -r "$work"
  inputs >"$out/inputs"
}
is_current() { [ "$(cat "$1/inputs")" = "$(inputs)" ]; }
cached django-images build is_current
