#!/usr/bin/env bash
# Unpacks Debian 12's Gunicorn, nginx, PHP-FPM and Node with their dependencies, and prints the root directory that has them.
set -euo pipefail
support=$(dirname "$0")/../../support
. "$support/cache.sh"

fetch() {
  UNPACK_DEPENDENCIES=yes bash "$support/unpack-packages.sh" "$1" bookworm busybox-static python3-gunicorn nginx php8.2-fpm nodejs
  rm -r "$1"/usr/share/{doc,locale,man}
  # Python would otherwise compile its modules at every start of a task.
  attempt 'cannot compile the Python modules' \
    chroot "$1" /usr/bin/python3 -m compileall -q /usr/lib/python3.11 /usr/lib/python3/dist-packages/gunicorn
}
runs() { chroot "$1" /usr/sbin/nginx -v; }
cached burst-servers fetch runs
echo "$cache/burst-servers"
