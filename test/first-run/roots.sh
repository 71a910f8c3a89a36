# Creates the root file systems. Sourced by run.sh, which sets $cache, $here and $project.

# Prints the address of the archive with the label $1 in this machine's apt sources, or nothing.
archive_address() {
  local address
  address=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' "Label: $1" | sed -n 1p)
  address=${address%/}
  [[ $address != mirror+file:* ]] || address=$(awk '/^http/ {print $1; exit}' "${address#mirror+file:}")
  echo "${address%/}"
}

# Unpacks mmdebstrap, Debian's keyring, and debootstrap, which names Debian's default mirror.
fetch_tools() (
  flock 9
  [ ! -d "$cache/tools" ] || exit 0
  work=$(mktemp -d "$cache/runs/$$-tools-XXX")
  cd "$work"
  apt-get download -qq -o APT::Sandbox::User=root mmdebstrap debootstrap debian-archive-keyring ||
    die 'cannot download mmdebstrap, debootstrap and debian-archive-keyring: run "apt-get update" and try again'
  for package in *.deb; do dpkg-deb -x "$package" tools; done
  mv tools "$cache/tools"
) 9>"$cache/tools.lock"

# Sets $mirror, $security_mirror (empty if this machine has none), $default_mirror and $npm_registry.
find_registries() {
  fetch_tools
  default_mirror=$(sed -n 's/^DEF_MIRROR="\(http.*\)"$/\1/p' "$cache/tools/usr/sbin/debootstrap")
  mirror=${SHOAL_DEBIAN_MIRROR:-$(archive_address Debian)}
  mirror=${mirror:-$default_mirror}
  [[ $mirror =~ ^https?:// ]] || die "cannot use the Debian mirror \"$mirror\": set SHOAL_DEBIAN_MIRROR to an HTTP or HTTPS address"
  security_mirror=$(archive_address Debian-Security)
  npm_registry=$(npm config get registry)
}

# Prints this machine's apt settings for a mirror that serves snapshots, whose Release files have expired.
snapshot_settings() { apt-config dump Acquire::Check-Valid-Until Acquire::Check-Date; }

# Creates $cache/NAME, unless it is less than a week old and was created by the current version of this file.
# NAME is a Debian release for a developer's machine, or RELEASE-server for an empty server.
create_pristine_root() { # create_pristine_root NAME
  local target=$cache/$1 release=${1%-server} variant=standard packages=systemd,systemd-sysv,busybox,ca-certificates,git,nodejs,npm work
  [ "$1" = "$release" ] || variant=important packages=systemd,systemd-sysv,dbus,ca-certificates,curl,openssh-server
  # Debian's kernel package recommends apparmor, so a machine whose kernel enables AppArmor has that package.
  if grep -qs Y /sys/module/apparmor/parameters/enabled; then packages+=,apparmor; fi
  # create_machine releases this lock after it has copied the root.
  exec 8>"$target.lock"
  flock 8
  if cmp -s "$here/roots.sh" "$target.recipe" && [ -n "$(find "$target.recipe" -mtime -7)" ]; then return 0; fi
  echo "Creating a root with Debian $1 ..."
  work=$(mktemp -d "$cache/runs/$$-$1-XXX")
  snapshot_settings >"$work/apt.conf"
  isolated env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin perl "$cache/tools/usr/bin/mmdebstrap" --mode=root --variant="$variant" \
    --include="$packages" --aptopt="$work/apt.conf" --aptopt='Acquire::Retries "5"' --aptopt='APT::Sandbox::User "root"' \
    --dpkgopt=force-unsafe-io --hook-dir="$cache/tools/usr/share/mmdebstrap/hooks/merged-usr" "$release" "$work/root" \
    "deb [signed-by=$cache/tools/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >"$logs/$1.log" 2>&1 </dev/null ||
    die "mmdebstrap cannot create a root with Debian $1: see $logs/$1.log"
  rm -f "$logs/$1.log" "$work"/root/etc/{apt/apt.conf.d,dpkg/dpkg.cfg.d}/99mmdebstrap "$work/root/etc/apt/sources.list"
  rm -rf --one-file-system "$target.recipe" "$target"
  mv "$work/root" "$target"
  cp "$here/roots.sh" "$target.recipe"
}

# Writes the apt sources of Debian's cloud images.
write_sources() { # write_sources ROOT RELEASE
  source_stanza() {
    printf 'Types: deb deb-src\nURIs: mirror+file:///etc/apt/mirrors/%s.list\nSuites: %s\nComponents: main\n' "$1" "$2"
    printf 'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg\n\n'
  }
  mkdir -p "$1/etc/apt/mirrors"
  echo "$mirror" >"$1/etc/apt/mirrors/debian.list"
  source_stanza debian "$2 $2-updates" >"$1/etc/apt/sources.list.d/debian.sources"
  [ -n "$security_mirror" ] || return 0
  echo "$security_mirror" >"$1/etc/apt/mirrors/debian-security.list"
  source_stanza debian-security "$2-security" >>"$1/etc/apt/sources.list.d/debian.sources"
}

# Copies the pristine root to DIRECTORY/root, and adds the commit and the settings that are needed to reach the registries.
create_machine() { # create_machine DIRECTORY NAME SCENARIO COMMIT
  local root=$1/root
  cp -a --reflink=auto "$cache/$2" "$root"
  exec 8>&-
  mkdir -p "$root/opt/first-run"
  echo "$3" >"$root/opt/first-run/scenario"
  write_sources "$root" "${2%-server}"
  snapshot_settings >"$root/etc/apt/apt.conf.d/90snapshot"
  printf '%s\n' "$mirror" "$default_mirror" "$npm_registry" ${security_mirror:+"$security_mirror"} >"$1/registries"
  echo "registry=$npm_registry" >"$root/etc/npmrc"
  if compgen -G '/usr/local/share/ca-certificates/*' >/dev/null; then
    cp -rL /usr/local/share/ca-certificates/. "$root/usr/local/share/ca-certificates"
    chroot "$root" env -i PATH=/usr/sbin:/usr/bin update-ca-certificates >/dev/null 2>&1
    echo 'cafile=/etc/ssl/certs/ca-certificates.crt' >>"$root/etc/npmrc"
  fi
  [[ $2 != *-server ]] || return 0
  git init --quiet --bare --initial-branch=main --template= "$root/srv/shoal.git"
  git -C "$root/srv/shoal.git" fetch --quiet --update-shallow "$project" "$4:refs/heads/main"
}
