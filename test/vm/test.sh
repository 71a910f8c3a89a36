#!/usr/bin/env bash
# npm run test:vm [-- SUITE... SCRIPT...]
# Runs the given scripts on the given Debian releases. By default, runs host, controllers, memory, firewalls and package on Debian 12
# and 13, and differential, provision, replicated and site on Debian 13. readme, maintenance and memory-pressure take much longer, and run
# only if they are named. The last line is "N passed, N failed".
set -uo pipefail
cd "$(dirname "$0")/../.."
suites=() scripts=()
for word in "$@"; do
  case $word in
  bookworm | trixie | sid) suites+=("$word") ;;
  host | controllers | memory | firewalls | package | differential | provision | readme | maintenance | replicated | site | memory-pressure) scripts+=("$word") ;;
  *) echo "test:vm: unknown \"$word\": use bookworm, trixie or sid, and host, controllers, memory, firewalls, package, differential, provision, readme, maintenance, replicated, site or memory-pressure" >&2; exit 2 ;;
  esac
done
[ ${#suites[@]} -gt 0 ] || suites=(bookworm trixie)
[ ${#scripts[@]} -gt 0 ] || scripts=(host controllers memory firewalls package differential provision replicated site)
bash deploy/setup.sh || exit 1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
lines=$work/lines
files=("$work/web.tar" test/vm/checks.sh)
sh deploy/images/build.sh "$work/web.tar" shoal-web:1
if [[ " ${scripts[*]} " == *' package '* ]]; then
  SHOAL_DEB_COMPRESSION=gzip bash deploy/debian/build.sh "$(dpkg --print-architecture)" "$work/deb" >/dev/null || exit 1
  mv "$work"/deb/*.deb "$work/shoal.deb"
fi
if [[ " ${scripts[*]} " == *' differential '* ]]; then
  bash test/support/docker-clients.sh && bash test/support/docker-daemon.sh || exit 1
  tar -C "${SHOAL_TEST_CACHE:-/var/cache/shoal}" -cf "$work/test-programs.tar" dockerd-28 docker-clients/current
fi
scenario() { # scenario SUITE DIRECTORY ARGUMENT...
  echo "== $1: ${*:2}"
  VM_SUITE=$1 node_modules/.bin/node "test/vm/$2/main.ts" "${@:3}" | tee -a "$lines" || grep -q '^FAIL ' "$lines" ||
    echo "FAIL  $1: the guests did not start" | tee -a "$lines"
}
for suite in "${suites[@]}"; do
  for script in "${scripts[@]}"; do
    # The long scripts only run on the last release.
    case $script in differential | provision | readme | maintenance | replicated | site | memory-pressure) [ "$suite" = "${suites[-1]}" ] || continue ;; esac
    inputs=() options=${VM_APPEND:-}
    case $script in
    provision | readme | maintenance | site)
      scenario "$suite" "$script"
      continue ;;
    replicated)
      scenario "$suite" replicated --backing lvm
      scenario "$suite" replicated --backing files --cuts 1 power-cut grow
      continue ;;
    memory-pressure)
      scenario "$suite" replicated --backing files memory-pressure stall-control
      continue ;;
    controllers) options+=' cgroup_disable=memory' ;;
    package) inputs=("$work/shoal.deb") ;;
    differential) inputs=("$work/test-programs.tar") ;;
    esac
    echo "== $suite: $script"
    VM_APPEND=$options test/vm/run.sh --suite "$suite" --timeout 21600 "test/vm/$script.sh" "${files[@]}" "${inputs[@]}" | tee -a "$lines"
    # If the VM stops before the script finishes, no check reports a failure, so report one here.
    code=${PIPESTATUS[0]}
    [ "$code" -le 1 ] || echo "FAIL  $suite: run.sh ended with $code" | tee -a "$lines"
  done
done
failed=$(grep -c '^FAIL ' "$lines")
echo "$(grep -c '^ok ' "$lines") passed, $failed failed"
[ "$failed" -eq 0 ]
