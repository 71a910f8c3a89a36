#!/usr/bin/env bash
# unpack-packages.sh DIRECTORY RELEASE PACKAGE...
# Extracts packages of a Debian release into DIRECTORY without installing them. apt uses private package lists and a private
# cache inside that directory. With UNPACK_DEPENDENCIES=yes, it also extracts the packages that they depend on.
set -euo pipefail
work=$1 release=$2; shift 2
# Use this machine's Debian mirror. The installed keyring also has the signing keys of the next releases.
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep -E '/debian/?$' | head -n 1)
mirror=${mirror:-$(sed -n 's/^URIs: *\([^ ]*debian\/*\)$/\1/p' /etc/apt/sources.list.d/*.sources 2>/dev/null | head -n 1)}
[ -n "$mirror" ] || { echo "unpack-packages: no Debian mirror in this machine's apt sources" >&2; exit 1; }

apt=$work/.apt
mkdir -p "$apt"/{lists,cache/archives}/partial
touch "$apt/status"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >"$apt/sources.list"
options=(
  -qq -o "Dir::Etc::sourcelist=$apt/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$apt/lists"
  -o "Dir::State::status=$apt/status" -o "Dir::Cache=$apt/cache" -o Acquire::Languages=none
  -o Acquire::Retries=5 -o APT::Sandbox::User=root
)
apt-get "${options[@]}" update >/dev/null
if [ "${UNPACK_DEPENDENCIES:-}" = yes ]; then
  mapfile -t all < <(apt-get "${options[@]}" --simulate --no-install-recommends install "$@" | awk '$1 == "Inst" {print $2}')
  set -- "$@" "${all[@]}"
fi
(cd "$apt" && apt-get "${options[@]}" download "$@" >/dev/null)
for package in "$apt"/*.deb; do dpkg-deb -x "$package" "$work"; done
rm -rf "$apt"
