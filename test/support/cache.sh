# Functions shared by the scripts that download test dependencies into $SHOAL_TEST_CACHE.
cache=${SHOAL_TEST_CACHE:-/var/cache/shoal}

# cached NAME FETCH CHECK: unless `CHECK $cache/NAME` succeeds, runs `FETCH DIRECTORY` on an empty directory and renames
# that directory to $cache/NAME. Prints nothing when the programs are already there.
cached() (
  target=$cache/$1
  "$3" "$target" >/dev/null 2>&1 && exit 0
  mkdir -p "$(dirname "$target")"
  exec 9>"$target.lock"
  flock 9
  "$3" "$target" >/dev/null 2>&1 && exit 0
  echo "setup: fetching $1" >&2
  work=$(mktemp -d "$target.new-XXXXXX")
  trap 'rm -rf "$work"' EXIT
  chmod 755 "$work"
  "$2" "$work"
  rm -rf "$target"
  mv "$work" "$target"
  "$3" "$target" >/dev/null || { echo "setup: $1 does not run on this machine" >&2; exit 1; }
)

has_conda() { command -v micromamba >/dev/null; }
conda_packages() { micromamba create -q -y -p "$1" -c conda-forge "${@:2}" >/dev/null; } # conda_packages DIRECTORY PACKAGE...
