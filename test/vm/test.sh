#!/usr/bin/env bash
# npm run test:vm [-- SUITE... SCRIPT...]
# Runs the given scripts on the given Debian releases. By default, runs host, controllers, memory, firewalls and package on Debian 12
# and 13, and git, differential, address, provision, replicated and site on Debian 13. The suite "ubuntu" is Debian 13 with Ubuntu's kernel settings
# and no-new-privileges, and runs host, memory, firewalls and confinement.
# readme, maintenance and memory-pressure take much longer, and run only if they are named. The last line is "N passed, N failed".
set -uo pipefail
cd "$(dirname "$0")/../.."
suites=() scripts=()
for word in "$@"; do
  case $word in
  bookworm | trixie | sid | ubuntu) suites+=("$word") ;;
  host | confinement | controllers | memory | firewalls | package | git | differential | address | provision | readme | maintenance | replicated | site | memory-pressure) scripts+=("$word") ;;
  *) echo "test:vm: unknown \"$word\": use bookworm, trixie, sid or ubuntu, and host, confinement, controllers, memory, firewalls, package, git, differential, address, provision, readme, maintenance, replicated, site or memory-pressure" >&2; exit 2 ;;
  esac
done
[ ${#suites[@]} -gt 0 ] || suites=(bookworm ubuntu trixie)
[ ${#scripts[@]} -gt 0 ] || scripts=(host confinement controllers memory firewalls package git differential address provision replicated site)
bash deploy/setup.sh || exit 1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
lines=$work/lines
files=("$work/web.tar" test/vm/checks.sh)
sh deploy/images/build.sh "$work/web.tar" shoal-web:1
if [[ " ${scripts[*]} " =~ \ (package|git)\  ]]; then
  SHOAL_DEB_COMPRESSION=gzip bash deploy/debian/build.sh "$(dpkg --print-architecture)" "$work/deb" >/dev/null || exit 1
  mv "$work"/deb/*.deb "$work/shoal.deb"
fi
if [[ " ${scripts[*]} " == *' differential '* ]]; then
  bash test/support/docker-clients.sh && bash test/support/docker-daemon.sh || exit 1
  tar -C "${SHOAL_TEST_CACHE:-/var/cache/shoal}" -cf "$work/test-programs.tar" dockerd-28 docker-clients/current
fi
if [[ " ${scripts[*]} " == *' confinement '* ]]; then
  bash test/support/programs.sh && bash test/support/docker-daemon.sh && bash test/applications/images.sh "$work" &&
    bash test/support/unpack-packages.sh "$work/gosu" bookworm gosu || exit 1
  tar -C "${SHOAL_TEST_CACHE:-/var/cache/shoal}" -cf "$work/dockerd.tar" dockerd-28
fi
scenario() { # scenario SUITE DIRECTORY ARGUMENT...
  echo "== $1: ${*:2}"
  VM_SUITE=$1 node_modules/.bin/node "test/vm/$2/main.ts" "${@:3}" | tee -a "$lines" || grep -q '^FAIL ' "$lines" ||
    echo "FAIL  $1: the guests did not start" | tee -a "$lines"
}
for suite in "${suites[@]}"; do
  for script in "${scripts[@]}"; do
    # The long scripts only run on the last release.
    case $script in git | differential | address | provision | readme | maintenance | replicated | site | memory-pressure) [ "$suite" = "${suites[-1]}" ] || continue ;; esac
    case $suite:$script in ubuntu:host | ubuntu:memory | ubuntu:firewalls | ubuntu:confinement) ;; ubuntu:* | *:confinement) continue ;; esac
    inputs=() options=${VM_APPEND:-}
    [ "$suite" != ubuntu ] || options+=' shoal.ubuntu'
    case $script in
    address | provision | readme | maintenance | site)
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
    confinement) inputs=("$work"/{postgres.tar,gosu/usr/sbin/gosu,dockerd.tar}) ;;
    package | git) inputs=("$work/shoal.deb") ;;
    differential) inputs=("$work/test-programs.tar") ;;
    esac
    echo "== $suite: $script"
    VM_APPEND=$options test/vm/run.sh --suite "${suite/ubuntu/trixie}" --timeout 21600 "test/vm/$script.sh" "${files[@]}" "${inputs[@]}" | tee -a "$lines"
    # If the VM stops before the script finishes, no check reports a failure, so report one here.
    code=${PIPESTATUS[0]}
    [ "$code" -le 1 ] || echo "FAIL  $suite: run.sh ended with $code" | tee -a "$lines"
  done
done
failed=$(grep -c '^FAIL ' "$lines")
echo "$(grep -c '^ok ' "$lines") passed, $failed failed"
[ "$failed" -eq 0 ]
