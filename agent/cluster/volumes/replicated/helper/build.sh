#!/bin/sh
# Usage: build.sh [DIRECTORY]. Builds DIRECTORY/shoal-drbd, which is DRBD's fence-peer handler.
here=$(dirname "$0")
exec sh "$here/../../../../../deploy/static-program.sh" "$here" shoal-drbd 'this host cannot hold replicated volumes' "$@"
