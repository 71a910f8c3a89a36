#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
  chown -R redis:redis .
  exec su -p redis -c 'exec "$0" "$@"' -- "$0" "$@"
fi
exec "$@" --protected-mode no
