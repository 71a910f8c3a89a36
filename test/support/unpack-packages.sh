#!/usr/bin/env bash
# unpack-packages.sh [--runnable] DIRECTORY RELEASE PACKAGE...
# Extracts packages of a Debian release into DIRECTORY without installing them, on any system with apt. With
# UNPACK_DEPENDENCIES=yes, it also extracts the packages that they depend on. With --runnable, it extracts their libraries,
# and links the programs to them. SHOAL_DEBIAN_MIRROR selects the mirror.
set -euo pipefail
. "$(dirname "$0")/cache.sh"
[ $# -ge 3 ] || fail 'usage: unpack-packages.sh [--runnable] DIRECTORY RELEASE PACKAGE...'
unpack=unpack_packages
[ "$1" != --runnable ] || { unpack=unpack_runnable; shift; }
directory=$(realpath -m "$1") release=$2; shift 2
keyring=usr/share/keyrings/debian-archive-keyring.gpg

# Prints the sources of this machine that can be Debian mirrors. The signature decides whether they are.
machine_mirrors() {
  machine_targets '$(RELEASE) $(COMPONENT) $(REPO_URI)' |
    awk '$1 ~ /^(bullseye|bookworm|trixie|forky|duke|sid|(old|un)?stable|testing)$/ && $2 == "main" && $3 !~ /^cdrom:/ && !seen[$3]++ {print $3}' |
    awk '/debian(\.list)?\/?$/ {print; next} {others = others $0 "\n"} END {printf "%s", others}'
}

# Ubuntu and other derivatives package Debian's keys, and a debootstrap that has the address of Debian's default mirror.
fetch_from_machine() { use_machine_sources; unpack_packages "$1" "$package"; }
has_keyring() { [ -s "$1/$keyring" ]; }
default_mirror_in() { sed -n 's/^DEF_MIRROR="\(http.*\)"$/\1/p' "$1/usr/sbin/debootstrap" | grep -m 1 .; }

# try_mirror RELEASE KEYRING MIRROR: directs `private_apt` to a mirror, and reports whether it has the release.
try_mirror() {
  use_sources "$1-$(cksum <<<"$2 $3" | cut -d' ' -f1)"
  write_file "$apt_state/sources.list" "deb [arch=$(dpkg --print-architecture) target=Packages signed-by=$2] $3 $1 main"
  apt_options+=(
    -o "Dir::Etc::sourcelist=$apt_state/sources.list" -o Dir::Etc::sourceparts=/dev/null -o APT::Default-Release=
  )
  sources_name="Debian $1"
  sources_advice='check the network, or set SHOAL_DEBIAN_MIRROR to the URL of a complete Debian mirror'
  update_errors=$(update_lists --error-on=any 2>&1)
}

use_release() { # use_release RELEASE KEYRING
  local mirror package=debootstrap errors=''
  for mirror in ${SHOAL_DEBIAN_MIRROR:-$(machine_mirrors)}; do
    try_mirror "$@" "$mirror" && return 0
    errors+=$update_errors$'\n'
  done
  if [ -z "${SHOAL_DEBIAN_MIRROR:-}" ]; then
    cached machine/debootstrap fetch_from_machine default_mirror_in
    try_mirror "$@" "$(default_mirror_in "$cache/machine/debootstrap")" && return 0
    errors+=$update_errors
  fi
  sed '/^$/d; s/^/    /' <<<"$errors" | tail -n 15 >&2
  fail "cannot read the package lists of $sources_name: $sources_advice"
}

keys=/$keyring
if ! has_keyring ''; then
  package=debian-archive-keyring
  cached machine/$package fetch_from_machine has_keyring
  keys=$cache/machine/$package/$keyring
fi
# An old keyring lacks the keys of later releases. Debian 12 is signed with older keys too, and has a current keyring.
if [ "$release" != bookworm ]; then
  fetch_keyring() { use_release bookworm "$keys"; unpack_packages "$1" debian-archive-keyring; }
  cached debian-keyring fetch_keyring has_keyring
  keys=$cache/debian-keyring/$keyring
fi
use_release "$release" "$keys"

if [ "${UNPACK_DEPENDENCIES:-}" = yes ]; then
  required=$(required_packages "$@")
  # shellcheck disable=SC2086
  set -- $required
fi
"$unpack" "$directory" "$@"
