#!/usr/bin/env bash
# verify-release.sh --disposable-host [--download] DIRECTORY
# Tests the release in DIRECTORY on this host, as a user would install it. An unprivileged user installs the client, which
# sets this host up over SSH, deploys a site and reinstalls the package. The script then purges Shoal, and checks that nothing is left.
# With --download, the installer and the client fetch their files from the release's address instead.
# The host must be empty and disposable, and have systemd, sshd, curl and Node 22.14 or later. The script needs no other file
# of the repository. Shoal's dependencies stay installed, and IP forwarding stays enabled.
set -euo pipefail
export LC_ALL=C DEBIAN_FRONTEND=noninteractive PATH=$PATH:/usr/sbin:/sbin
die() { echo "verify-release: $*" >&2; exit 1; }
step() { echo "== $* (at $SECONDS s)"; }

usage='usage: verify-release.sh --disposable-host [--download] DIRECTORY'
[ "${1:-}" = --disposable-host ] || die "this script installs and purges Shoal, so run it only on a host that you will delete. $usage"
shift
download=''
if [ "${1:-}" = --download ]; then download=yes; shift; fi
[ $# = 1 ] || die "$usage"
release=$1 ssh_port=2222 site=shop.test page='Hello from the release'

packages() { dpkg-query --show --showformat '${Package}\n'; }
# shellcheck disable=SC2009 # pgrep warns about patterns of more than 15 characters.
processes() { ps -e -o comm=,pid= | grep -E "^($1)" || true; }
listeners() { ss -Hlntu | awk -v ports=":($1)\$" '$5 ~ ports {print "a listener on " $5 "/" $1}'; }
# Prints everything that a purge could destroy, or that would conflict with the test.
contents() {
  command -v shoal shoald || true
  packages | grep -x shoal || true
  compgen -G '/var/lib/shoal*' || true
  ls -d /etc/shoal /run/shoal 2>/dev/null || true
  listeners "80|443|2377|7946|$ssh_port"
  processes 'shoal|containerd-shim|conmon'
}
found=$(contents)
[ -z "$found" ] || die "this host is not empty, so nothing was changed. It has:"$'\n'"$found"
[ "$EUID" = 0 ] || die 'must run as root: use sudo'
[ -d /run/systemd/system ] || die 'this host does not run systemd'
for tool in curl node ssh sshd; do command -v "$tool" >/dev/null || die "$tool is not installed"; done
(cd "$release" && sha256sum --check --quiet SHA256SUMS) || die "the files in $release do not match SHA256SUMS"
deb=$(cd "$release" && compgen -G "shoal_*_$(dpkg --print-architecture).deb") || die "$release has no package for this host"

work=$(mktemp -d /tmp/verify-release.XXXXXX)
finish() {
  local status=$? socket
  [ "$status" = 0 ] || journalctl --unit shoald --lines 40 --no-pager --quiet || true
  for socket in "$work"/shoal-*/*; do
    [ ! -S "$socket" ] || ssh -F none -S "$socket" -O exit server 2>/dev/null || true
  done
  [ ! -s "$work/sshd.pid" ] || kill "$(cat "$work/sshd.pid")"
  rm -rf "$work"
}
trap finish EXIT

# Prints the files, processes and kernel objects that Shoal can create.
state() {
  {
    contents
    find /etc /run /usr /var /sys/fs/cgroup -maxdepth 5 -iname '*shoal*' -prune -print -o -lname '*shoal*' -print 2>/dev/null || true
    processes 'haproxy|busybox'
    systemctl list-units --plain --no-legend 'shoal*' | cut -d ' ' -f 1
    findmnt --list --noheadings --output TARGET | grep -E 'shoal|/netns/' || true
    ip -brief link | cut -d ' ' -f 1
    ip -oneline address | awk '{print $2, $4}'
    ip rule
    ip route show table all | sed 's/ expires [^ ]*//'
    # The FORWARD chain of iptables keeps its drop policy, because IP forwarding stays enabled.
    ! command -v nft >/dev/null || nft list ruleset 2>/dev/null | grep -E '^table|shoal|sw-|wg-drbd' | grep -vE '^table ip6? filter ' || true
    ! command -v iptables-save >/dev/null || iptables-save | grep -E 'shoal|sw-' || true
  } | sort -u
}

# The test has its own sshd on the loopback address, so that the host's keys and settings stay unchanged.
start_sshd() {
  local name
  for name in host user; do ssh-keygen -q -t ed25519 -N '' -f "$work/$name.key"; done
  mkdir -p /run/sshd "$work/bin"
  "$(command -v sshd)" -f /dev/null -h "$work/host.key" -o "ListenAddress 127.0.0.1:$ssh_port" -o "PidFile $work/sshd.pid" \
    -o "AuthorizedKeysFile $work/user.key.pub" -o 'AuthenticationMethods publickey' -o 'StrictModes no' -o 'UsePAM yes'
  echo "[127.0.0.1]:$ssh_port $(cat "$work/host.key.pub")" >"$work/known_hosts"
  printf '#!/bin/sh\nexec %s -F none -i %s -o BatchMode=yes -o UserKnownHostsFile=%s "$@"\n' \
    "$(command -v ssh)" "$work/user.key" "$work/known_hosts" >"$work/bin/ssh"
  chmod 755 "$work/bin/ssh"
}

# The image is built from a static BusyBox, so the test needs no registry.
create_project() {
  mkdir "$work/shop"
  apt-get update -qq
  (cd "$work" && apt-get download -qq -o APT::Sandbox::User=root busybox-static && dpkg-deb -x busybox-static_*.deb busybox)
  find "$work/busybox" -type f -path '*/bin/busybox' -exec cp {} "$work/shop" \;
  echo "$page" >"$work/shop/index.html"
  printf '%s\n' 'FROM scratch' 'COPY busybox index.html /www/' 'RUN ["/www/busybox", "true"]' \
    'CMD ["/www/busybox", "httpd", "-f", "-p", "8080", "-h", "/www"]' >"$work/shop/Dockerfile"
  printf '%s\n' 'services:' '  web:' '    build: .' "    x-http: {host: $site, port: 8080}" >"$work/shop/compose.yaml"
}

# Each file of the copy has one changed byte, and its SHA256SUMS matches the changed files.
create_damaged_copy() {
  local file
  cp -r "$work/release" "$work/damaged"
  for file in "$work/damaged"/shoal*; do printf X | dd of="$file" bs=1 conv=notrunc status=none; done
  (cd "$work/damaged" && sha256sum shoal* >SHA256SUMS)
}

as_user() {
  setpriv --reuid nobody --regid nogroup --clear-groups env -i --chdir "$work/shop" HOME="$work" TMPDIR="$work" \
    PATH="$work/.local/bin:$work/bin:$(dirname "$(command -v node)"):/usr/bin:/bin" timeout 20m "$@" </dev/null
}
refuses() { # refuses COMMAND...
  if as_user "$@" 2>&1 | tee "$work/output"; then die 'a file with a wrong checksum was accepted'; fi
  grep -q 'has the checksum' "$work/output" || die 'the command failed for another reason than the checksum'
}
request_site() {
  local response
  response=$(curl -q -fsS --max-time 30 --noproxy '*' --insecure --resolve "$site:443:127.0.0.1" "https://$site/")
  [ "$response" = "$page" ] || die "the site returned \"$response\" instead of \"$page\""
  echo "https://$site/ returned: $response"
}
# A stopped process or unit can take a moment to disappear.
has_initial_state() {
  for _ in $(seq 10); do
    state | comm -13 "$work/state" - >"$work/new"
    [ -s "$work/new" ] || return 0
    sleep 1
  done
  cat "$work/new"
  return 1
}

step 'preparing a user, sshd and a project'
cp -r "$release" "$work/release"
create_damaged_copy
create_project
start_sshd
state >"$work/state"
packages | sort >"$work/packages"
chown -R nobody: "$work"
init=(shoal cluster init "root@127.0.0.1:$ssh_port")

step 'installing the client'
refuses sh "$work/damaged/install.sh"
[ ! -e "$work/.local/bin/shoal" ] || die 'the installer has installed a client with a wrong checksum'
if [ -n "$download" ]; then
  url=$(sed -n "s/.* url='\([^']*\)'.*/\1/p" "$release/install.sh")
  [ -n "$url" ] || die 'this release has no address: omit --download'
  as_user bash -o pipefail -c "curl -fsSL ${url}install.sh | sh"
else
  as_user sh "$work/release/install.sh"
fi
as_user shoal --version

step 'passing a package with a wrong checksum'
refuses "${init[@]}" --package "$work/damaged/$deb"
has_initial_state || die 'the refused command has changed the host'

step 'setting up the host'
[ -n "$download" ] || init+=(--package "$work/release/$deb")
as_user "${init[@]}" 2>&1 | tee "$work/output"
if grep -q 'building the package' "$work/output" || packages | sort | comm -13 "$work/packages" - | grep -xE 'gcc|clang|npm'; then
  die 'the client has compiled Shoal, or has installed build tools'
fi

step 'deploying a site'
as_user shoal deploy
request_site

step 'upgrading the cluster to the same release'
as_user shoal cluster upgrade --force --no-backup --timeout 5m
request_site

step 'purging Shoal while the site is running'
apt-get purge -qq --yes shoal
has_initial_state || die 'the purge has left the objects above'
echo "The release works on $(sed -n 's/^PRETTY_NAME="\(.*\)"/\1/p' /etc/os-release) for $(dpkg --print-architecture) ($SECONDS s)."
