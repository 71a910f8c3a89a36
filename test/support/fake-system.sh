#!/usr/bin/env bash
# Stands in for the programs with which Shoal upgrades and reboots a host. Link to it under their names.
# The host's state is in the directory $FAKE_SYSTEM, and a package consists of the one file `root` in that directory.
#   control     The control file of the installed package, which also stands in for its configuration file.
#   pid         The process ID of shoald, whose parent starts it again when it exits.
#   fails       If it exists, the next installation fails after it has restarted shoald.
#   rebooting   Created by a reboot, for the test to restart the host.
#   history     Has a line for each installation and reboot.
set -euo pipefail
system=${FAKE_SYSTEM:-/run/fake-system}

restart() {
  local pid
  pid=$(cat "$system/pid")
  kill "$pid" 2>/dev/null || true
  while [ "$(cat "$system/pid")" = "$pid" ]; do sleep 0.05; done
}

install_package() {
  dpkg-deb --fsys-tarfile "$1" | tar -xO ".$system/root" >"$system/root.new"
  mv "$system/root.new" "$system/root"
  dpkg-deb --field "$1" >"$system/control"
  echo "$(date +%s%3N) install $(dpkg-deb --field "$1" Version)" >>"$system/history"
  restart
  [ -e "$system/fails" ] || return 0
  # The installer repeats a failed command, so only another version succeeds.
  [ -s "$system/fails" ] || dpkg-deb --field "$1" Version >"$system/fails"
  [ "$(cat "$system/fails")" != "$(dpkg-deb --field "$1" Version)" ] || { echo 'E: postinst failed' >&2; exit 100; }
}

case "$(basename "$0") $*" in
'systemctl show --property=MainPID --value shoald.service') cat "$system/pid" ;;
'systemctl show --property=ActiveState --value shoal-upgrade.service')
  if flock -n "$system/unit" true; then echo inactive; else echo active; fi ;;
'systemctl is-system-running') if [ -e "$system/rebooting" ]; then echo stopping; else echo running; fi ;;
'systemctl restart shoald.service') restart ;;
'systemctl reboot')
  echo "$(date +%s%3N) reboot" >>"$system/history"
  touch "$system/rebooting" ;;
'systemd-run --quiet --collect --unit=shoal-upgrade.service '*)
  exec 9>"$system/unit"
  flock -w 5 9
  setsid "${@:4}" </dev/null >>"$system/unit.log" 2>&1 & ;;
'apt-get '*' install '*) install_package "${*: -1}" ;;
'apt-get -q update' | 'dpkg '*' --configure -a' | 'lslocks '*) ;;
'dpkg --print-architecture') sed -n 's/^Architecture: //p' "$system/control" ;;
'dpkg-query --listfiles shoal') printf '%s\n' /. "$system" "$system/root" "$system/control" ;;
'dpkg-query --status shoal') sed "1a Status: install ok installed\\nConffiles:\\n $system/control 0" "$system/control" ;;
'dpkg-query --control-list shoal') ;;
'dpkg-query -W -f ${Version} shoal') sed -n 's/^Version: //p' "$system/control" ;;
'dpkg-query -W -f ${db:Status-Status} shoal') echo installed ;;
*) echo "fake-system: unexpected command: $(basename "$0") $*" >&2; exit 1 ;;
esac
