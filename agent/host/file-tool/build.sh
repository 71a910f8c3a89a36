#!/bin/sh
# Usage: build.sh [FOLDER]. Builds the file tool as FOLDER/shoal-files.
here=$(dirname "$0")
exec sh "$here/../../../deploy/static-program.sh" "$here" shoal-files 'files of containers cannot be copied' "$@"
