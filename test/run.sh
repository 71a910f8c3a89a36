#!/usr/bin/env bash
# Runs the checks and tests. The last line is "N passed, N failed". Exits with 1 if anything failed.
#   run.sh                 the linter, the type check and the short tests (npm test)
#   run.sh --long          the other checks and tests (npm run test:long)
#   run.sh --all           both
#   run.sh --nightly       the slow tests that others overlap (npm run test:nightly)
#   run.sh FILE...         only these test files
# These flags narrow the selection:
#   --quick                omits the tests that start clusters
#   --changed              selects the tests that the changes since the branch main can affect
#   --since COMMIT         does the same for another branch or commit
#   --shard 2/4            runs the second of four parts. The first part includes the checks
# On a machine that cannot run a cluster, it omits the tests that need root or namespaces. --all fails there.
set -uo pipefail
cd "$(dirname "$0")/.."
give_up() { echo "$1"; echo '0 passed, 1 failed'; exit 1; }
limits=()
if ! obstacle=$(sh deploy/check-machine.sh "${TMPDIR:-/tmp}" 2>&1); then
  [[ $(uname -s) == Linux && " $* " != *' --all '* ]] || give_up "$obstacle"
  echo "$obstacle"
  echo 'Only the tests that need neither root nor namespaces will run.'
  limits=(--unprivileged)
fi
. deploy/program-path.sh
export PATH="$PWD/node_modules/.bin:$PATH"
out=$(mktemp -d)
# Some tests run programs as other users, who must reach the temporary files.
chmod 711 "$out"
mkdir "$out/tmp" "$out/selected" "$out/clusters"
: >"$out/counts"
: >"$out/durations"
# The tests list the clusters that they create here (test/support/run-clusters.ts).
export SHOAL_TEST_CLUSTERS=$out/clusters
[ -e /var/lib/docker ] && had_docker=yes || had_docker=''
running='' building='' background='' in_process=''
stop() { [ -z "$1" ] || { kill "$1"; wait "$1"; } 2>/dev/null; }
# Removes what tests left behind because they hung or were killed before their own cleanup.
clean_up() {
  local name path
  stop "$running"
  [ -e "$out/built" ] || stop "$building"
  [ -e "$out/background-done" ] || stop "$background"
  [ -e "$out/in-process-done" ] || stop "$in_process"
  for name in $(ls "$out/clusters"); do deploy/local-cluster down --name "$name" >/dev/null; done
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

set_up() { bash deploy/setup.sh "$@" || give_up 'The set-up failed for the reason above, so no test has run.'; }
# The selection needs Node, and determines what else must be fetched.
set_up --unit
export PATH="$PWD/node_modules/.bin:$PATH:/usr/sbin:/sbin"
node test/runner/select.ts "$out/selected" "${limits[@]}" "$@" || give_up 'No test has run.'
if [ -e "$out/selected/sample" ]; then export SHOAL_TEST_SAMPLE=1; else unset SHOAL_TEST_SAMPLE; fi
# A test process would spend much of its time loading modules without this cache.
export NODE_COMPILE_CACHE=$out/compiled
# With their default settings, Go programs such as docker, containerd and tsc spend a quarter of their time collecting garbage.
export GOGC=400
# The tests of the CLI run its bundle.
SHOAL_TEST_CLI=$(. deploy/common.sh && find_build && echo "$build/cli/main.js")
export SHOAL_TEST_CLI

niceness=''
# Sets the nice value of a session leader and its process group. With autogroup scheduling, a process's nice value applies
# only within its session, so the session needs one too.
set_nice() { echo "$1" >"/proc/$2/autogroup"; renice --priority "$1" --pgrp "$2"; } >/dev/null 2>&1 # set_nice VALUE PID
# Runs a command and then kills its remaining descendants. The command runs in the background, so that this script handles
# signals immediately instead of after the command exits.
supervise() {
  local status prefix=()
  [ -z "$niceness" ] || [ -e "$out/restored-$niceness" ] ||
    prefix=(setsid bash -c "$(declare -f set_nice); set_nice $niceness"' $$; echo $$ >"$0"; exec "$@"' "$out/nice-$niceness")
  "${prefix[@]}" perl test/support/with-descendants.pl "$@" &
  running=$!
  wait "$running"; status=$?
  running=''
  rm -f "$out/nice-$niceness"
  return "$status"
}
# Gives the current and later commands with this nice value the normal priority.
restore_priority() { # restore_priority VALUE
  local pid
  touch "$out/restored-$1"
  { read -r pid <"$out/nice-$1"; } 2>/dev/null && set_nice 0 "$pid"
}
count() { echo "$1 $2" >>"$out/counts"; } # count PASSED FAILED
# Prints the time for which the machine's cores have been idle, in seconds per core.
idle_seconds() { awk '/^cpu / { ticks = $5 + $6 } /^cpu[0-9]/ { cores++ } END { print int(ticks / 100 / cores) }' /proc/stat 2>/dev/null || echo 0; }

check() { # check NAME COMMAND...: runs one check and prints its output only if it fails
  local name=$1 start=$SECONDS; shift
  if supervise "$@" >"$out/check" 2>&1; then
    count 1 0; echo "ok    $name ($((SECONDS - start)) s)"
  else
    count 0 1; echo "FAIL  $name"$'\n'"$(sed 's/^/      /' "$out/check" | tail -n 80)"
  fi
}

# Runs the selected files of a suite with ava. test/support/tally.ts records the result of every test, including tests that
# hang. ava's own output is printed only on failure.
suite() { # suite SUITE TITLE AVA_ARGUMENTS...
  local name=$1 title=$2 tally=$out/$1.tally start=$SECONDS idle files file status ok bad; shift 2
  mapfile -t files <"$out/selected/$name"
  [ "${#files[@]}" -gt 0 ] || return 0
  # The batches read their files from $SHOAL_TEST_BATCH_LIST.
  case $name in unit | batched) files=(test/unit/batch-*.ts) ;; esac
  : >"$tally"
  idle=$(idle_seconds)
  SHOAL_TEST_BATCH_LIST=$out/selected/$name SHOAL_TEST_TALLY=$tally TMPDIR="$out/tmp" supervise ava "$@" "${files[@]}" >"$out/$name.log" 2>&1; status=$?
  sed -n "s/^took \(.*\)/\1 ($name)/p" "$tally" >>"$out/durations"
  for file in "${files[@]}"; do
    grep -qF -e " s $file" -e "not ok $file: " "$tally" || echo "not ok $file: the file did not run" >>"$tally"
  done
  ok=$(grep -c '^ok ' "$tally"); bad=$(grep -c '^not ok ' "$tally")
  # Also count a failure if ava failed without a failing test, reported no tests, or did not record the end of the run.
  if [ "$bad" -eq 0 ] && { [ "$status" -ne 0 ] || ! grep -qE '^(ok|skipped) ' "$tally" || ! grep -qx end "$tally"; }; then bad=1; fi
  count "$ok" "$bad"
  {
    echo "$([ "$bad" -eq 0 ] && echo 'ok   ' || echo 'FAIL ') $title: $ok passed, $bad failed ($((SECONDS - start)) s, cores idle for $(($(idle_seconds) - idle)) s)"
    # List the tests that cannot run on this machine or in this clone. They do not count as passed.
    grep '^skipped ' "$tally" | sed 's/^/      /'
    if [ "$bad" -ne 0 ]; then
      grep '^not ok ' "$tally" | head -n 100 | sed 's/^/      /'
      # ava prints the failures last, each with its diff and stack trace.
      grep -v '^  *✔ ' "$out/$name.log" | tail -n 300 | sed 's/^/      /'
    fi
  } >"$out/$name.report"
  # A single write keeps the report together if a background suite finishes at the same time.
  cat "$out/$name.report"
}

# Fills the compile cache, and bundles the programs.
run_build() {
  trap 'stop "$running"; exit 130' TERM
  supervise node test/runner/precompile.ts "$out"/selected/*
  supervise bash -c 'program=test && . deploy/common.sh && need_node && find_build && update_build' && touch "$out/built"
}

# The checks and simulations need only CPU time and do not depend on the real clock. They run at the lowest priority, in the
# time that the other tests spend waiting.
run_background() {
  trap 'stop "$running"; exit 130' TERM
  niceness=19
  # The short tests leave no time unused. At a lower priority than theirs, the checks would start after them, on one core.
  [ ! -e "$out/selected/sample" ] || niceness=5
  if [ -e "$out/selected/checks" ]; then
    check 'lint' biome check
    # Each additional checker repeats some of the work.
    check 'types' env GOMEMLIMIT=3GiB tsc --checkers 1
    check 'types of the dashboard' tsc -p web
  fi
  until [ -e "$out/ready" ]; do kill -0 $$ && sleep 0.5 || exit; done
  if [ -e "$out/selected/long-checks" ]; then
    check 'layers' node test/runner/layers.ts
    check 'generated code' sh proto/gen.sh --check
    check 'generated docs' node docs/generate/main.ts --check
    check 'dead code' knip --no-progress
  fi
  # The other suites can leave no CPU time for many minutes, which must not count as a hang.
  suite simulations 'simulations' --concurrency "$(nproc)" --timeout 30m
  touch "$out/background-done"
}

# One or two clusters leave much of the CPU time unused. These suites take it, at a lower priority than the clusters. They
# have timeouts, so the lowest priority would not do.
run_in_process() {
  trap 'stop "$running"; exit 130' TERM
  niceness=5
  suite unit 'unit tests and short simulations' --config test/unit/ava.config.js
  suite batched 'integration tests in batches' --config test/unit/ava.config.js --concurrency 4
  touch "$out/in-process-done"
}
# The shell forgets an ended job if a later child gets the same process ID, so the result of `wait` is not reliable.
finish() { # finish NAME PID
  [ -e "$out/$1-done" ] || wait "$2"
  [ -e "$out/$1-done" ] || { count 0 1; echo "FAIL  the $1 suites did not finish"; }
}

# The rest of the set-up often waits for the network or the disk. The build and the first checks need only the npm packages.
run_build &
building=$!
run_background &
background=$!
if [ -e "$out/selected/programs" ]; then
  set_up "${limits[0]:---test}"
  sed 's/^/skipped: /' "$cache/docker-clients/current/skipped" 2>/dev/null
elif [ -s "$out/selected/alone" ]; then
  set_up
fi
set_up_seconds=$SECONDS
[ -e "$out/built" ] || wait "$building"
building=''
[ -e "$out/built" ] || give_up 'The build failed, so no test has run.'
touch "$out/ready"

run_in_process &
in_process=$!
suite alone 'clusters, one at a time' --config test/e2e/ava.config.js
suite pairs 'clusters, two at a time' --config test/e2e/ava.config.js --concurrency 2
# Many tests wait for sockets and timers, so the concurrency exceeds the number of cores.
suite integration 'integration tests' --concurrency $(($(nproc) + 2))
# The slowest batch can still be running, and would leave a core idle if the clusters waited for it. Four clusters would starve it
# at its lower priority.
[ ! -s "$out/selected/clusters" ] || restore_priority 5
# A cluster test waits for about half of its time. This suite includes the comparison with dockerd.
suite clusters 'clusters, four at a time' --config test/e2e/ava.config.js --concurrency 4
finish in-process "$in_process"
in_process=''
# Restore the normal priority, so that other programs on this machine cannot starve the remaining work.
restore_priority 19
finish background "$background"
background=''

mkdir -p .cache
sort -rn "$out/durations" >.cache/test-durations
echo
echo "The set-up took $set_up_seconds s, and the tests $((SECONDS - set_up_seconds)) s. The slowest files follow, and .cache/test-durations lists all of them."
# The duration of a simulation depends mostly on the tests that run at the same time.
grep -v ' (simulations)$' .cache/test-durations | head -n 20 | sed 's/^/      /'
echo
if [ -s "$out/selected/omitted" ]; then
  cp "$out/selected/omitted" .cache/omitted-tests
  echo "NOT RUN: $(wc -l <.cache/omitted-tests) test files need root and namespaces. .cache/omitted-tests lists them. By directory:"
  awk -F/ '{print $1 "/" $2 (NF > 3 ? "/" $3 : "")}' .cache/omitted-tests | sort | uniq -c
  echo "$obstacle"
  echo
fi
awk '{ passed += $1; failed += $2 } END { print passed + 0 " passed, " failed + 0 " failed"; exit failed > 0 }' "$out/counts"
