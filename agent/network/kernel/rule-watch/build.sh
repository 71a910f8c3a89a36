#!/bin/sh
# Usage: build.sh [FOLDER]. Builds FOLDER/shoal-rule-watch, which reports firewall changes.
here=$(dirname "$0")
exec sh "$here/../../../../deploy/static-program.sh" "$here" shoal-rule-watch 'changes of firewalls are noticed within a minute only' "$@"
