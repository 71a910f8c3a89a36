#!/bin/sh
# Stops and disables the service of Debian's haproxy package, because Shoal runs its own instance. Call it only if the
# package was installed for Shoal, so that a service that the administrator has set up is never changed.
set -eu
if [ -d /run/systemd/system ]; then systemctl stop haproxy.service || true; fi
if command -v systemctl >/dev/null; then systemctl --quiet disable haproxy.service 2>/dev/null || true; fi
if [ -x /etc/init.d/haproxy ]; then update-rc.d haproxy disable 2>/dev/null || true; fi
echo "Shoal runs HAProxy only while a service has an HTTP route. The package's own haproxy service is disabled." >&2
