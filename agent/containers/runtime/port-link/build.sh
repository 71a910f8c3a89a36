#!/bin/sh
# Usage: build.sh [FOLDER]. Builds FOLDER/shoal-port-link, which connects to ports inside containers.
here=$(dirname "$0")
exec sh "$here/../../../../deploy/static-program.sh" "$here" shoal-port-link 'shoal port-forward does not work' "$@"
