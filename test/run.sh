#!/usr/bin/env bash
# Runs all checks and tests: npm test [-- --quick]. The last line is "N passed, N failed". Exits with 1 if anything failed.
# --quick skips the end-to-end tests.
set -uo pipefail
cd "$(dirname "$0")/.."
export PATH="$PWD/node_modules/.bin:$PATH"
quick=''
[ "${1:-}" = --quick ] && quick=yes
passed=0 failed=0
out=$(mktemp -d)
mkdir "$out/tmp"
clusters() { find "${SHOAL_LOCAL_STATE:-/var/lib/shoal-local}" -mindepth 1 -maxdepth 1 -name 'e2e-*' -printf '%f\n' 2>/dev/null; }
# Clusters that already exist belong to another run and must not be removed.
others=$(clusters)
[ -e /var/lib/docker ] && had_docker=yes || had_docker=''
running=''
# Removes what tests left behind because they hung or were killed before their own cleanup.
clean_up() {
  local name path
  [ -z "$running" ] || { kill "$running"; wait "$running"; } 2>/dev/null
  [ -n "$quick" ] || for name in $(clusters); do
    grep -qxF "$name" <<<"$others" || deploy/local-cluster down --name "$name" >/dev/null
  done
  awk -v d="$out/" 'index($2, d) == 1 {print $2}' /proc/mounts | sort -r | while read -r path; do umount -l "$path"; done
  # Remove test network namespaces (test/agent/network/support/underlay.ts), and the cgroups and /dev/shm directories of
  # test containerd instances (containerd.ts).
  for path in "$out"/tmp/nt??????; do
    [ -d "$path" ] && ip netns list | awk '{print $1}' | grep "^${path##*/}-" | xargs -r -n 1 ip netns del
  done
  for path in "$out"/tmp/shoal-??????; do
    name=${path##*-}; name=shoal-test-${name,,}
    rm -rf "/dev/shm/$name"
    find /sys/fs/cgroup -maxdepth 2 -name "$name" -exec find {} -depth -type d -delete \;
  done 2>/dev/null
  # Remove the leftovers of interrupted flag table tests (test/e2e/support/run-flag-table.ts).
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

check() { # check NAME COMMAND...: runs one check and prints its output only if it fails
  local name=$1 start=$SECONDS; shift
  if "$@" >"$out/check" 2>&1; then
    passed=$((passed + 1)); echo "ok    $name ($((SECONDS - start)) s)"
  else
    failed=$((failed + 1)); echo "FAIL  $name"; sed 's/^/      /' "$out/check" | tail -n 80
  fi
}
# dependency-cruiser succeeds even if it cannot read the source tree, so also check how many modules it analyzed.
layers() {
  local modules
  depcruise shared manager agent cli web --config .dependency-cruiser.cjs >"$out/layers" 2>&1 || { cat "$out/layers"; return 1; }
  modules=$(sed -n 's/.*(\([0-9]*\) modules.*/\1/p' "$out/layers" | tail -n 1)
  [ "${modules:-0}" -ge 100 ] || { cat "$out/layers"; echo "only ${modules:-0} modules were seen"; return 1; }
}
# Runs an ava suite. test/support/tally.ts records the result of every test, including tests that hang. ava's own output is
# printed only on failure.
suite() { # suite NAME AVA_ARGUMENTS...
  local name=$1 start=$SECONDS status ok bad; shift
  : >"$out/tally"
  # Run ava in the background, so that this script handles signals immediately instead of after ava exits.
  SHOAL_TEST_TALLY="$out/tally" TMPDIR="$out/tmp" perl test/support/with-descendants.pl ava "$@" >"$out/ava" 2>&1 &
  running=$!
  wait "$running"; status=$?
  running=''
  ok=$(grep -c '^ok ' "$out/tally"); bad=$(grep -c '^not ok ' "$out/tally")
  # Also count a failure if ava failed without a failing test, ran no tests, or did not record the end of the run.
  if [ "$bad" -eq 0 ] && { [ "$status" -ne 0 ] || [ "$ok" -eq 0 ] || ! grep -qx end "$out/tally"; }; then bad=1; fi
  passed=$((passed + ok)); failed=$((failed + bad))
  echo "$([ "$bad" -eq 0 ] && echo 'ok   ' || echo 'FAIL ') $name: $ok passed, $bad failed ($((SECONDS - start)) s)"
  # List the tests that cannot run on this machine or in this clone. They do not count as passed.
  grep '^skipped ' "$out/tally" | sed 's/^/      /'
  if [ "$bad" -ne 0 ]; then
    grep '^not ok ' "$out/tally" | head -n 100 | sed 's/^/      /'
    # ava prints the failures last, each with its diff and stack trace.
    grep -v '^  *✔ ' "$out/ava" | tail -n 300 | sed 's/^/      /'
  fi
}

check 'lint' biome check
check 'layers' layers
check 'types' tsc
check 'types of the dashboard' tsc -p web
check 'generated code' sh proto/gen.sh --check
check 'generated docs' node docs/generate/main.ts --check
check 'dead code' knip --no-progress
suite 'unit tests' --config test/unit/ava.config.js
# Every other test file runs in its own process, which would spend half of its time loading modules without the compile
# cache. Many tests wait for sockets and timers, so the concurrency is the number of cores plus one.
mapfile -t unit < <(node test/unit/files.ts)
NODE_COMPILE_CACHE="$out/compiled" suite 'integration tests and simulations' --concurrency $(($(nproc) + 1)) 'test/**/*.test.ts' "${unit[@]/#/!}"
if [ -z "$quick" ]; then
  # These tests run alone because they saturate the CPU, measure CPU usage, or count requests that time out.
  alone=(test/e2e/{autoscale,chaos,drain,failures,http-routes,load,starved,trust}.test.ts)
  suite 'end to end, three clusters at a time' --config test/e2e/ava.config.js --concurrency 3 'test/e2e/*.test.ts' "${alone[@]/#/!}"
  suite 'end to end, one cluster at a time' --config test/e2e/ava.config.js "${alone[@]}"
  suite 'compared with dockerd' --config test/differential/ava.config.js --concurrency 2
fi
echo
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
