#!/usr/bin/env bash
# Unpacks Debian 12's Gunicorn, nginx, PHP-FPM, Puma and Node with their dependencies, compiles the Go server, and prints the root directory that has them.
set -euo pipefail
support=$(dirname "$0")/../../support
. "$support/cache.sh"

source=$(realpath "$(dirname "$0")/servers/server.go")

compile_go() {
  bash "$support/unpack-packages.sh" "$1/go" bookworm golang-1.19-go golang-1.19-src
  attempt 'cannot compile the Go server' env CGO_ENABLED=0 GOPROXY=off GOROOT="$1/go/usr/lib/go-1.19" GOPATH="$1/go/path" GOCACHE="$1/go/cache" \
    "$1/go/usr/lib/go-1.19/bin/go" build -o "$1/usr/bin/go-server" "$source"
  rm -r "$1/go"
  cp "$source" "$1"
}
fetch() {
  UNPACK_DEPENDENCIES=yes bash "$support/unpack-packages.sh" "$1" bookworm busybox-static python3-gunicorn nginx php8.2-fpm puma nodejs
  compile_go "$1"
  rm -r "$1"/usr/share/{doc,locale,man}
  # Python would otherwise compile its modules at every start of a task.
  attempt 'cannot compile the Python modules' \
    chroot "$1" /usr/bin/python3 -m compileall -q /usr/lib/python3.11 /usr/lib/python3/dist-packages/gunicorn
}
runs() { chroot "$1" /usr/sbin/nginx -v && cmp "$source" "$1/server.go"; }
cached burst-servers fetch runs
echo "$cache/burst-servers"
