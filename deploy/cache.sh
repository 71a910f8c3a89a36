# Functions that fetch programs into the cache. They install no package, and do not need root.
. "$(dirname "${BASH_SOURCE[0]}")/program-path.sh"

fail() { echo "setup: $*" >&2; exit 1; }

# attempt MESSAGE COMMAND...: runs a program silently. If it fails, prints the end of its output, and exits with MESSAGE.
attempt() {
  local output
  output=$("${@:2}" 2>&1) && return 0
  [ -z "$output" ] || tail -n 15 <<<"$output" | sed 's/^/    /' >&2
  fail "$1"
}

other_cache='set SHOAL_TEST_CACHE to another directory'
cannot_write="cannot write to $cache: check its permissions and free space, or $other_cache"

# Exits if programs cannot be fetched into the cache or run from there.
check_cache() {
  local free_mib
  # These characters are separators in PATH, in mount options, and in the arguments of some programs.
  [[ $cache == /* && $cache != *[[:space:]:,]* ]] ||
    fail "the cache \"$cache\" must be an absolute path without spaces, colons or commas: $other_cache"
  attempt "$cannot_write" mkdir -p "$cache"
  [[ ,$(findmnt -no OPTIONS -T "$cache" 2>/dev/null), != *,noexec,* ]] || fail "$cache is mounted with noexec: $other_cache"
  free_mib=$(df -Pm "$cache" | awk 'NR == 2 {print $4}')
  [ "$free_mib" -ge 300 ] || fail "$cache has only $free_mib MiB free: free some space, or $other_cache"
}

# cached NAME FETCH CHECK: runs `FETCH DIRECTORY` on the empty directory $cache/NAME, unless the calling script has already
# filled it and `CHECK DIRECTORY` succeeds. A change of the calling script fetches again. Do not call it in a condition,
# which would disable `set -e` in FETCH.
cached() (
  target=$cache/$1 version=$(cksum <"$0")
  is_complete() { [ "$(cat "$target/.complete")" = "$version" ] && "$1" "$target"; } >/dev/null 2>&1
  is_complete "$3" && exit 0
  umask 022
  check_cache
  attempt "$cannot_write" sh -c 'mkdir -p "${1%/*}" && touch "$1.lock"' sh "$target"
  exec 9>"$target.lock"
  flock -n 9 || { echo "setup: waiting for another process that fetches $1" >&2; flock 9; }
  is_complete "$3" && exit 0
  echo "setup: fetching $1" >&2
  trap 'rm -rf "$target"; echo "setup: cannot fetch ${target#"$cache"/} into $cache: correct the error above, and run the command again" >&2' EXIT
  trap 'trap - EXIT; rm -rf "$target"; exit 130' INT TERM
  rm -rf "$target"
  mkdir "$target"
  "$2" "$target"
  attempt "$1 does not run on this machine, which needs the C library of Debian 12, Ubuntu 22.04 or later" "$3" "$target"
  # After a power loss, the marker must not describe files that were not written.
  sync -f "$target"
  echo "$version" >"$target/.complete"
  trap - EXIT
)

# provide PATH [NAME]: adds a program to the PATH of the demo and the tests.
provide() {
  local link=$cache/bin/${2:-${1##*/}}
  [ "$(readlink "$link")" != "$1" ] || return 0
  attempt "$cannot_write" sh -c 'umask 022; mkdir -p "${2%/*}" && ln -sfn "$1" "$2"' sh "$1" "$link"
}

# write_file PATH [LINE...]: replaces a file unless it has that content. A new timestamp would invalidate apt's index.
write_file() {
  local new=$1.$BASHPID
  { [ $# = 1 ] || printf '%s\n' "${@:2}"; } >"$new" || fail "$cannot_write"
  if cmp -s "$new" "$1"; then rm "$new"; else mv "$new" "$1"; fi
}

# use_sources NAME: directs `private_apt` to the package lists in $cache/apt/NAME, for which no package is installed.
use_sources() {
  command -v apt-get >/dev/null || fail 'apt-get is not available: use Debian or Ubuntu, for example in a virtual machine. "npm ci && npm run test:unit" works on any system'
  check_cache
  apt_state=$cache/apt/$1
  attempt "$cannot_write" mkdir -p "$apt_state"/{lists,cache/archives}/partial
  write_file "$apt_state/status"
  # The hooks of the machine's configuration would change files outside the cache.
  write_file "$apt_state/apt.conf" '#clear APT::Update::'{Pre-Invoke,Post-Invoke,Post-Invoke-Success}';'
  apt_options=(
    -c "$apt_state/apt.conf" -o "Dir::State::lists=$apt_state/lists" -o "Dir::State::status=$apt_state/status"
    -o "Dir::Cache=$apt_state/cache" -o Dir::Cache::pkgcache=pkgcache.bin -o Acquire::GzipIndexes=false
    -o Acquire::Languages=none -o Acquire::Retries=5 -o "APT::Sandbox::User=$(id -un 2>/dev/null)"
    -o Dir::Etc::preferences=/dev/null -o Dir::Etc::preferencesparts=/dev/null
  )
}
private_apt() { apt-get -qq "${apt_options[@]}" "$@"; }

# Updates the package lists, unless that succeeded within the last hour. The arguments are flags of apt-get.
update_lists() (
  exec 8>"$apt_state/lock"
  flock 8
  [ -z "$(find "$apt_state/updated" -mmin -60 2>/dev/null)" ] || exit 0
  private_apt -o Acquire::Retries=2 -o Acquire::http::Timeout=15 -o Acquire::https::Timeout=15 "$@" update && touch "$apt_state/updated"
)

machine_targets() { apt-get indextargets --no-release-info --format "$1" 'Created-By: Packages'; } # machine_targets FORMAT

# Directs `private_apt` to the sources of this machine.
use_machine_sources() {
  use_sources "machine-$(machine_targets '$(URI)' 2>/dev/null | cksum | cut -d' ' -f1)"
  # One broken source must not stop the set-up. If a package is missing, `unpack_packages` prints these errors.
  update_errors=$(update_lists 2>&1) || true
  sources_name="this machine's apt sources"
  sources_advice='check that they name a network mirror, and that "apt-get update" works. On Ubuntu, also enable the component "universe"'
}

# required_packages PACKAGE...: prints the packages and all packages that they depend on. It omits LLVM and the GPU drivers,
# which take long to extract. Only PostgreSQL's JIT compiler and a browser with a display would load them.
required_packages() {
  local plan
  plan=$(private_apt --simulate --no-install-recommends install "$@" 2>&1) || cannot_download "$plan" "$@"
  awk '$1 == "Inst" && $2 !~ /^(libllvm|libz3-|libgl1-mesa-dri$)/ {print $2}' <<<"$plan"
}

cannot_download() { # cannot_download OUTPUT PACKAGE...
  rm -f "$apt_state/updated"
  [[ ${update_errors:-}$1 != *'No space left'* ]] || fail "$cannot_write"
  printf '%s\n' ${update_errors:+"$update_errors"} "$1" | tail -n 15 | sed 's/^/    /' >&2
  fail "cannot download $2${3:+ and other packages} from $sources_name: $sources_advice"
}

# unpack_packages DIRECTORY PACKAGE...: extracts packages from the selected sources. As on an installed system, bin, sbin and
# lib are links into usr.
unpack_packages() {
  local directory=$1 name output package; shift
  for name in bin sbin lib lib64; do
    mkdir -p "$directory/usr/$name"
    [ -e "$directory/$name" ] || ln -s "usr/$name" "$directory/$name"
  done
  mkdir -p "$directory/.packages"
  output=$(cd "$directory/.packages" && private_apt download "$@" 2>&1) || cannot_download "$output" "$@"
  for package in "$directory"/.packages/*.deb; do
    attempt "cannot extract ${package##*/}: check the free space in $directory" bash -o pipefail -c \
      'dpkg-deb --fsys-tarfile "$1" | tar -x --keep-directory-symlink --no-same-owner -C "$2"' bash "$package" "$directory"
  done
  rm -r "$directory/.packages"
}

# unpack_runnable DIRECTORY PACKAGE...: extracts packages with their libraries, and links their programs to those libraries.
# The programs use the C library of this machine, unless it is too old. DIRECTORY must be absolute, and cannot be moved.
# The programs look for their libraries in $OTHER_LIBRARIES next.
unpack_runnable() {
  local directory=$1 required libraries file needed search; shift
  required=$(required_packages "$@") || exit 1
  libraries=$(grep -E '^z?lib' <<<"$required" | grep -vE '^libc(6$|-[a-z])' || true)
  # Each call of apt-get takes a second, so patchelf is downloaded with the others.
  # shellcheck disable=SC2046,SC2086
  unpack_packages "$directory" $(printf '%s\n' "$@" $libraries patchelf | sort -u)
  mkdir -p "$directory/.patchelf/usr/bin"
  mv "$directory/usr/bin/patchelf" "$directory/.patchelf/usr/bin"
  patchelf() { "$directory/.patchelf/usr/bin/patchelf" "$@"; }
  if ! patchelf --version >/dev/null 2>&1; then
    rm -r "$directory/.patchelf"
    (use_machine_sources && unpack_packages "$directory/.patchelf" patchelf) || exit 1
  fi
  # Some packages have private libraries in a subdirectory.
  search=$(find "$directory/usr/lib" -maxdepth 3 -name 'lib*.so*' -printf '%h\n' | sort -u | paste -sd:)${OTHER_LIBRARIES:+:$OTHER_LIBRARIES}
  # A library's own search path would disable that of the program.
  while read -r file; do
    [ -z "$(patchelf --print-rpath "$file" 2>/dev/null)" ] || attempt "cannot link $file to its libraries" patchelf --remove-rpath "$file"
  done < <(find "$directory/usr/lib" -maxdepth 3 -type f -name 'lib*.so*')
  while read -r file; do
    patchelf --print-interpreter "$file" >/dev/null 2>&1 || continue
    needed=$(patchelf --print-needed "$file" | grep -vE '^(ld-linux.*|lib(c|dl|m|pthread|resolv|rt)\.so.*)$' || true)
    # Unlike DT_RUNPATH, DT_RPATH also applies to the libraries that other libraries load.
    [ -z "$needed" ] || attempt "cannot link $file to its libraries" patchelf --force-rpath --set-rpath "$search" "$file"
    [[ $(ldd "$file" 2>&1) == *'version `GLIBC_'*'not found'* ]] || continue
    [ -d "$directory/.libc" ] || unpack_packages "$directory/.libc" libc6
    libraries=$(echo "$directory"/.libc/usr/lib/*-linux-gnu)
    attempt "cannot link $file to a newer C library" patchelf --set-interpreter "$(echo "$libraries"/ld-linux-*.so.?)" "$file"
    attempt "cannot link $file to a newer C library" patchelf --force-rpath --set-rpath "$libraries${search:+:$search}" "$file"
  done < <(find "$directory/usr" -type f -perm -u+x ! -name '*.so' ! -name '*.so.*')
  rm -r "$directory/.patchelf"
}
