#!/bin/sh
# Usage: build.sh [DIRECTORY]. Builds DIRECTORY/shoal-proxy, which confines and restarts the HTTP proxy.
here=$(dirname "$0")
exec sh "$here/../../../../deploy/static-program.sh" "$here" shoal-proxy 'this host cannot serve HTTP routes' "$@"
