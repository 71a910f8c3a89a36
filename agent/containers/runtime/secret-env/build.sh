#!/bin/sh
# Usage: build.sh [FOLDER]. Builds FOLDER/shoal-secret-env, which passes secrets to a process as environment variables.
here=$(dirname "$0")
exec sh "$here/../../../../deploy/static-program.sh" "$here" shoal-secret-env 'secrets cannot be environment variables' "$@"
