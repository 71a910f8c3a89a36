#!/bin/sh
# Usage: build.sh [DIRECTORY]. Compiles the datagram sender to DIRECTORY/shoal-datagram.
here=$(dirname "$0")
exec sh "$here/../../../../deploy/static-program.sh" "$here" shoal-datagram 'logs cannot go to journald and /dev/log' "$@"
