#!/bin/sh
# Usage: build.sh [DIRECTORY]. Builds DIRECTORY/shoal-watchdog, which stops the users of a volume whose lease has expired.
here=$(dirname "$0")
exec sh "$here/../../../../../deploy/static-program.sh" "$here" shoal-watchdog 'volumes with a watchdog cannot be mounted' "$@"
