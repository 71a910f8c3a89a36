#!/usr/bin/env bash
# All checks and tests: npm test [-- --quick]. Ends with the line "N passed, N failed"; exits 1 when one failed.
# --quick leaves out the end-to-end tests.
set -uo pipefail
cd "$(dirname "$0")/.."
export PATH="$PWD/node_modules/.bin:$PATH"
quick=''
[ "${1:-}" = --quick ] && quick=yes
passed=0 failed=0
out=$(mktemp -d)
mkdir "$out/tmp"
clusters() { find "${SHOAL_LOCAL_STATE:-/var/lib/shoal-local}" -mindepth 1 -maxdepth 1 -name 'e2e-*' -printf '%f\n' 2>/dev/null; }
# Clusters that were there before belong to somebody else.
others=$(clusters)
[ -e /var/lib/docker ] && had_docker=yes || had_docker=''
running=''
# Tests clean up after themselves; one that hung, or was ended, could not.
clean_up() {
  local name path
  [ -z "$running" ] || { kill "$running"; wait "$running"; } 2>/dev/null
  [ -n "$quick" ] || for name in $(clusters); do
    grep -qxF "$name" <<<"$others" || deploy/local-cluster down --name "$name" >/dev/null
  done
  awk -v d="$out/" 'index($2, d) == 1 {print $2}' /proc/mounts | sort -r | while read -r path; do umount -l "$path"; done
  # Namespaces (test/agent/network/support/underlay.ts), and cgroups and memory of containerds (containerd.ts).
  for path in "$out"/tmp/nt??????; do
    [ -d "$path" ] && ip netns list | awk '{print $1}' | grep "^${path##*/}-" | xargs -r -n 1 ip netns del
  done
  for path in "$out"/tmp/shoal-??????; do
    name=${path##*-}; name=shoal-test-${name,,}
    rm -rf "/dev/shm/$name"
    find /sys/fs/cgroup -maxdepth 2 -name "$name" -exec find {} -depth -type d -delete \;
  done 2>/dev/null
  # Left by an interrupted run of the flag tables (test/e2e/support/run-flag-table.ts).
  for path in /sys/fs/cgroup/{,*/}shoal-e2e-flags-* /dev/shm/flags-of-host-*; do
    [ -e "$path" ] && [ ! -d "/proc/${path##*-}" ] || continue
    if [ -d "$path" ]; then find "$path" -depth -type d -delete; else rm -f "$path"; fi
  done 2>/dev/null
  # dockerd writes these outside of its data-root.
  [ -n "$had_docker" ] || { rm -rf /var/lib/docker/network/files; rmdir /var/lib/docker/network /var/lib/docker; } 2>/dev/null
  rm -rf --one-file-system "$out"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

bash deploy/setup.sh --test || { echo "set-up failed"; echo "0 passed, 1 failed"; exit 1; }
export PATH="$PWD/node_modules/.bin:$PATH:/usr/sbin:/sbin"

sed 's/^/skipped: /' "${SHOAL_TEST_CACHE:-/var/cache/shoal}/docker-clients/current/skipped" 2>/dev/null

check() { # check NAME COMMAND...: one check, its output shown only when it fails
  local name=$1 start=$SECONDS; shift
  if "$@" >"$out/check" 2>&1; then
    passed=$((passed + 1)); echo "ok    $name ($((SECONDS - start)) s)"
  else
    failed=$((failed + 1)); echo "FAIL  $name"; sed 's/^/      /' "$out/check" | tail -n 80
  fi
}
# dependency-cruiser is content with a tree it cannot read: count what it saw.
layers() {
  local modules
  depcruise shared manager agent cli web --config .dependency-cruiser.cjs >"$out/layers" 2>&1 || { cat "$out/layers"; return 1; }
  modules=$(sed -n 's/.*(\([0-9]*\) modules.*/\1/p' "$out/layers" | tail -n 1)
  [ "${modules:-0}" -ge 100 ] || { cat "$out/layers"; echo "only ${modules:-0} modules were seen"; return 1; }
}
# An ava run. test/support/tally.ts notes each test's end, also of those that hang; ava's own words go with a failure.
suite() { # suite NAME AVA_ARGUMENTS...
  local name=$1 start=$SECONDS status ok bad; shift
  : >"$out/tally"
  # In the background: a signal that ends this script is not kept waiting.
  SHOAL_TEST_TALLY="$out/tally" TMPDIR="$out/tmp" perl test/support/with-descendants.pl ava "$@" >"$out/ava" 2>&1 &
  running=$!
  wait "$running"; status=$?
  running=''
  ok=$(grep -c '^ok ' "$out/tally"); bad=$(grep -c '^not ok ' "$out/tally")
  # A run that fails without a failed test, that ran none, or whose end was not seen, is a failure too.
  if [ "$bad" -eq 0 ] && { [ "$status" -ne 0 ] || [ "$ok" -eq 0 ] || ! grep -qx end "$out/tally"; }; then bad=1; fi
  passed=$((passed + ok)); failed=$((failed + bad))
  echo "$([ "$bad" -eq 0 ] && echo 'ok   ' || echo 'FAIL ') $name: $ok passed, $bad failed ($((SECONDS - start)) s)"
  # Tests that this machine or clone cannot run: they are no success.
  grep '^skipped ' "$out/tally" | sed 's/^/      /'
  if [ "$bad" -ne 0 ]; then
    grep '^not ok ' "$out/tally" | head -n 100 | sed 's/^/      /'
    # The failures stand last, each with its difference and stack.
    grep -v '^  *✔ ' "$out/ava" | tail -n 300 | sed 's/^/      /'
  fi
}

check 'lint' biome check
check 'layers' layers
check 'types' tsc
check 'types of the dashboard' tsc -p web
check 'generated code' sh proto/gen.sh --check
check 'dead code' knip --no-progress
# Each file has a process of its own, which spends half of its time on loading modules without the cache. Many wait for sockets
# and timers, so one more runs than there are cores.
NODE_COMPILE_CACHE="$out/compiled" suite 'unit, property, simulation and real-part tests' --concurrency $(($(nproc) + 1))
if [ -z "$quick" ]; then
  # These load the processor, measure it, or count the requests that fail in time.
  alone=(test/e2e/{autoscale,chaos,drain,failures,load,starved,trust}.test.ts)
  suite 'end to end, three clusters at a time' --config test/e2e/ava.config.js --concurrency 3 'test/e2e/*.test.ts' "${alone[@]/#/!}"
  suite 'end to end, one cluster at a time' --config test/e2e/ava.config.js "${alone[@]}"
  suite 'compared with dockerd' --config test/differential/ava.config.js --concurrency 2
fi
echo
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
