#!/usr/bin/env bash
# Unpacks BullMQ, and Debian's Celery and Sidekiq with their interpreters, into /var/cache/shoal/job-libraries. Prints nothing
# if they already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

fetch() {
  UNPACK_DEPENDENCIES=yes bash "$here/unpack-packages.sh" --runnable "$1" bookworm python3-celery python3-redis ruby-sidekiq
  attempt 'cannot install BullMQ: check the network and the configuration of npm' \
    npm install --prefix "$1" --ignore-scripts --no-audit --omit optional bullmq@6.9.0 ioredis@6.0.0
}
runs() { "$1/usr/bin/python3" --version && "$1/usr/bin/ruby" --disable-gems --version; }
cached job-libraries fetch runs
