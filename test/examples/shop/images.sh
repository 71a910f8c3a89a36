#!/usr/bin/env bash
# Builds stand-ins for the official images that examples/shop names, and for nats, as archives for `docker load` in
# /var/cache/shoal/shop-images. They have Debian 12's servers, and this checkout's Node. Prints nothing if they already exist.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
checkout=$(readlink -f "$here/../../..")
. "$here/../stand-ins.sh"
app=$checkout/examples/shop/app entrypoints=$checkout/test/applications/servers node=$checkout/node_modules/.bin/node
npm_version=11.19.1

build_nginx() {
  bash "$checkout/test/support/unpack-packages.sh" --runnable "$out/nginx" bookworm nginx nginx-common
  begin nginx 101
  copy_programs "$root" "$out/nginx/usr/sbin/nginx"
  install -d "$root"/{etc/nginx/conf.d,run,var/lib/nginx,var/log/nginx}
  cp "$out/nginx/etc/nginx/mime.types" "$root/etc/nginx/"
  ln -s /dev/stdout "$root/var/log/nginx/access.log"
  ln -s /dev/stderr "$root/var/log/nginx/error.log"
  cat >"$root/etc/nginx/nginx.conf" <<'END'
user nginx;
worker_processes auto;
error_log /var/log/nginx/error.log notice;
events { worker_connections 1024; }
http {
    include /etc/nginx/mime.types;
    default_type application/octet-stream;
    sendfile on;
    keepalive_timeout 65;
    include /etc/nginx/conf.d/*.conf;
}
END
  finish nginx:1.27 '"ExposedPorts":{"80/tcp":{}},"StopSignal":"SIGQUIT","Cmd":["nginx","-g","daemon off;"]'
  rm -r "$out/nginx"
}

# npm's cache has the shop's packages, so that the example's own `npm ci` installs them without a network. The packages
# also stay in $out/node_modules, for clients that run outside the example.
build_node() {
  local advice='check the network and the configuration of npm'
  begin node 1000
  install "$node" "$root/usr/local/bin/node"
  # shellcheck disable=SC2046
  copy_files "$root" $(ldd "$node" | grep -o '[[:space:]]/[^ ]*')
  attempt "cannot install npm: $advice" npm install --global --prefix "$root/usr/local" --ignore-scripts "npm@$npm_version"
  cp "$app"/package{,-lock}.json "$out"
  attempt "cannot install the shop's packages: $advice" \
    npm ci --prefix "$out" --cache "$root/root/.npm" --ignore-scripts --no-audit --fetch-retries=5
  # The cache's keys contain the registry's URL.
  printf 'offline=true\naudit=false\nregistry=%s\n' "$(npm config get registry)" >"$root/root/.npmrc"
  finish node:24-slim '"Cmd":["node"]'
}

build_postgres() {
  local files=$cache/postgres/usr data=/var/lib/postgresql/data
  begin postgres 999
  copy_programs "$root" "$files"/lib/postgresql/15/{bin/{postgres,initdb,pg_isready,psql},lib/{plpgsql,dict_snowball}.so}
  copy_files "$root" "$files"/share/postgresql/15/{*.*,timezonesets,tsearch_data/*.stop,extension/plpgsql*} "$files/share/zoneinfo/UTC"
  ln -s /usr/lib/postgresql/15/bin/{postgres,initdb,pg_isready,psql} "$root/usr/bin/"
  install -d -o 999 -g 999 "$root"{$data,/var/run/postgresql}
  install "$entrypoints/postgres.sh" "$root/bin/docker-entrypoint.sh"
  finish postgres:15 "$(server 5432 $data postgres),\"StopSignal\":\"SIGINT\"" "\"PGDATA=$data\""
}

build_redis() {
  begin redis 999
  copy_programs "$root" "$cache"/programs/usr/bin/redis-{server,cli}
  install -d -o 999 -g 999 "$root/data"
  install "$entrypoints/redis.sh" "$root/bin/docker-entrypoint.sh"
  finish redis:7 "$(server 6379 /data redis-server),\"WorkingDir\":\"/data\""
}

build_nats() {
  begin nats 999
  copy_programs "$root" "$cache/programs/usr/sbin/nats-server"
  finish nats:2 '"ExposedPorts":{"4222/tcp":{}},"Cmd":["nats-server"]'
}

inputs() { { "$node" --version; cat "$app/package-lock.json" "$here/../stand-ins.sh" "$entrypoints"/{postgres,redis}.sh; } | cksum; }
build() {
  out=$1 work=$1/work
  bash "$checkout/test/support/programs.sh"
  for image in nginx node postgres redis nats; do "build_$image"; done
  rm -r "$work"
  inputs >"$out/inputs"
}
is_current() { [ "$(cat "$1/inputs")" = "$(inputs)" ]; }
cached shop-images build is_current
