#!/usr/bin/env bash
# boot.sh COMMAND...
# Runs inside a root as its init process, and becomes systemd. Runs the command when the boot has finished, and then shuts down.
set -euo pipefail

# The kernel is shared with the real machine, so systemd must not change its settings, devices, clock or modules.
mount --bind /proc/sys /proc/sys
mount --make-private /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
mount -o remount,bind,ro /sys
dropped=-sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-audit_read,-wake_alarm,-mac_admin

(
  for _ in $(seq 600); do
    case $(systemctl is-system-running 2>/dev/null || true) in running | degraded) break ;; esac
    sleep 0.2
  done
  status=0
  setpriv --bounding-set "$dropped" "$@" || status=$?
  systemctl --force exit "$status" || kill -RTMIN+14 1
) &
exec setpriv --bounding-set "$dropped" env container=first-run /lib/systemd/systemd >/dev/null 2>&1
