#!/bin/sh
# Adds the HAProxy that setup.sh has unpacked to /usr/local/sbin, because the proxy's sandbox contains only the system's
# directories. Run it in a private mount namespace. Does nothing if the machine has its own HAProxy.
. "$(dirname "$0")/program-path.sh"
layer=$cache/machine/haproxy/sbin-layer
case $(readlink "$cache/bin/haproxy") in
"$cache"/*) exec mount -t overlay -o "ro,lowerdir=$layer:/usr/local/sbin" overlay /usr/local/sbin ;;
esac
