#!/usr/bin/env bash
# Runs the README's first commands in new Debian roots. The last line is "N passed, N failed". See README.md.
#   run.sh [--commit COMMIT] [--keep] [--no-tests] [SCENARIO...]   runs debian-12, debian-13, no-mirror and user, or those named
#   run.sh [--commit COMMIT | --files DIRECTORY] release           installs a release on an empty server
#   run.sh --enter DIRECTORY [COMMAND...]                          runs a command or a shell in a root that --keep has kept
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
project=${here%/test/first-run}
export PATH="$PATH:/usr/sbin:/sbin"
cache=${SHOAL_TEST_CACHE:-/var/cache/shoal}/first-run
die() { echo "first-run: $*" >&2; exit 1; }
. "$here/roots.sh"
. "$here/cgroups.sh"

commit=HEAD keep='' tests=yes entered='' files='' scenarios=()
while [ $# -gt 0 ]; do
  case $1 in --commit | --enter | --files) [ $# -gt 1 ] || die "$1 needs a value" ;; esac
  case $1 in
  --commit) commit=$2; shift 2 ;;
  --files) files=$(cd "${INIT_CWD:-.}" && cd "$2" && pwd) || die "--files does not name a directory"; shift 2 ;;
  --keep) keep=yes; shift ;;
  --no-tests) tests=''; shift ;;
  --enter) entered=$(readlink -m "$2"); shift 2; break ;;
  debian-12 | debian-13 | no-mirror | user | release) scenarios+=("$1"); shift ;;
  *) die "unknown argument \"$1\": expected debian-12, debian-13, no-mirror, user, release, --commit, --files, --keep, --no-tests or --enter" ;;
  esac
done
[ ${#scenarios[@]} -gt 0 ] || scenarios=(debian-12 debian-13 no-mirror user)
[ "$EUID" = 0 ] || die "must run as root: use sudo"
for tool in apt-get git ip losetup node nsenter perl setpriv unshare; do
  command -v "$tool" >/dev/null || die "$tool is not installed: this test needs Debian or a derivative, with git, iproute2 and Node"
done

# Removes the cgroups of the run with process ID $1, and the roots that it did not keep.
remove_run() {
  local machine
  remove_cgroups "shoal-first-run-$1"
  for machine in "$cache/runs/$1"-*; do
    [ -d "$machine" ] && [ ! -e "$machine/kept" ] || continue
    detach_loop_devices "$machine"
    rm -rf --one-file-system "$machine"
  done
}
# Loop devices belong to no namespace, so they outlive an interrupted test. Their paths are relative to the run's root.
detach_loop_devices() { # detach_loop_devices DIRECTORY
  local device inode disk
  losetup --list --noheadings --output NAME,BACK-INO,BACK-MAJ:MIN | while read -r device inode disk; do
    [ "$disk" != "$(stat -c %Hd:%Ld "$1")" ] || [ -z "$(find "$1" -xdev -inum "$inode" -print -quit)" ] || losetup --detach "$device"
  done
}

running='' machine=$entered
# Runs a command in new PID and mount namespaces, whose processes and mounts end with the command or with this script.
# The command runs in the background, so that this script handles signals immediately.
isolated() {
  local status=0
  setpriv --pdeathsig KILL unshare --pid --mount --fork --kill-child --mount-proc "$@" <&0 &
  running=$!
  wait "$running" || status=$?
  running=''
  return "$status"
}
in_machine() { isolated bash "$here/machine.sh" "$machine" "shoal-first-run-$$" "$@"; }
clean_up() {
  remove_run $$
  [ ! -d "$machine" ] || detach_loop_devices "$machine"
}

passed=0 failed=0
finish() {
  local status=$?
  trap '' INT TERM HUP
  [ -z "$running" ] || { kill -KILL "$running"; wait "$running"; } 2>/dev/null || true
  clean_up
  [ -z "$entered" ] || exit "$status"
  [ "$status" = 0 ] || failed=$((failed + 1))
  rmdir "${logs:-}" 2>/dev/null || true
  echo "$passed passed, $failed failed"
  exit $((failed > 0))
}
trap finish EXIT
trap 'exit 130' INT TERM HUP

if [ -n "$entered" ]; then
  [ -e "$entered/kept" ] || die "$entered is not a kept root: pass the directory that a run with --keep prints"
  [ $# -gt 0 ] || set -- bash
  in_machine bash /opt/first-run/steps.sh --enter "$@"
  exit
fi

# A run that was killed with SIGKILL could not clean up.
for pid in $({ ls "$cache/runs"; find /sys/fs/cgroup -name 'shoal-first-run-*' -prune -printf '%f\n'; } 2>/dev/null |
  sed -nE 's/^(shoal-first-run-)?([0-9]+).*/\2/p' | sort -u); do
  [ -d "/proc/$pid" ] || remove_run "$pid"
done

commit=$(git -C "$project" rev-parse --verify --quiet "$commit^{commit}") || die "--commit does not name a commit of this clone"
logs=$project/.cache/first-run/$(date +%Y%m%d-%H%M%S)-$$
# The roots contain setuid programs, which other users of this machine must not reach.
install -d -m 700 "$cache"
mkdir -p "$cache/runs" "$logs"
find_registries
echo "Testing ${files:-commit ${commit:0:8}}."

# Builds a release of the commit in a fresh clone. The release's address is on the loopback interface of the root.
build_release() { # build_release DIRECTORY
  git init --quiet "$1"
  git -C "$1" fetch --quiet --depth 1 "$project" "$commit"
  git -C "$1" checkout --quiet FETCH_HEAD
  echo 'Building a release ...'
  isolated env --chdir "$1" bash -ec 'npm ci --fetch-retries=5
    npm pkg set repository=http://127.0.0.1:8099/shoal
    npm run release -- --snapshot --arch "$(dpkg --print-architecture)"' >"$logs/build.log" 2>&1 </dev/null ||
    die "cannot build the release: see $logs/build.log"
  rm "$logs/build.log"
}
# Adds the release's files to the root, and the package's copy of Node for the client, because Debian's Node is too old.
add_release() {
  local root=$machine/root from=$files
  [ -n "$from" ] || { build_release "$machine/clone"; from=$machine/clone/dist-release; }
  cp -r "$from" "$root/srv/release"
  dpkg-deb --fsys-tarfile "$from"/shoal_*_"$(dpkg --print-architecture)".deb |
    tar -xf - -C "$root/usr/local/bin" --strip-components=7 ./usr/lib/shoal/node_modules/node/bin/node
  cp "$project/deploy/verify-release.sh" "$here/release.mjs" "$root/opt/first-run"
}

for scenario in "${scenarios[@]}"; do
  case $scenario in debian-12 | no-mirror) release=bookworm ;; release) release=bookworm-server ;; *) release=trixie ;; esac
  machine=$(mktemp -d "$cache/runs/$$-$scenario-XXX")
  create_pristine_root "$release"
  create_machine "$machine" "$release" "$scenario" "$commit"
  [ -z "$keep" ] || touch "$machine/kept"
  # steps.sh leaves only the logs of failed steps in this directory.
  ln -s "$logs" "$machine/logs"
  status=0 init=()
  [ "$scenario" != release ] || { add_release; init=(bash /opt/first-run/boot.sh); }
  in_machine "${init[@]}" bash /opt/first-run/steps.sh "$scenario" "$tests" "$logs" </dev/null || status=$?
  touch "$machine/root/opt/first-run/results"
  passed=$((passed + $(grep -c '^ok' "$machine/root/opt/first-run/results" || true)))
  failed=$((failed + $(grep -c '^FAIL' "$machine/root/opt/first-run/results" || true)))
  [ "$status" = 0 ] || { failed=$((failed + 1)); echo "FAIL  $scenario: the scenario did not finish (exit status $status)"; }
  rm "$machine/logs"
  [ -z "$keep" ] || echo "Kept $machine. To enter it, run: npm run test:first-run -- --enter $machine"
  clean_up
done
echo "The run took $SECONDS s."
