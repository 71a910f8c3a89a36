#!/usr/bin/env bash
# Makes a Debian root resemble Ubuntu. Its only apt source becomes the archive of archive.mjs, which has Debian's packages under
# another path, suite, origin and key. Debian's keyring is removed. Runs inside the root.
set -euo pipefail
architecture=$(dpkg --print-architecture)
gateway=$(ip route show default | awk '{print $3}')
keyring=/usr/share/keyrings/imitation-archive-keyring.gpg
suite=/srv/archive/ubuntu/dists/noble
index=main/binary-$architecture/Packages
without_keyring() { sed -E '/^Depends:/ s/ debian-archive-keyring,//' "$@"; }
work=$(mktemp -d)
cd "$work"

sed -i 's/^Types: .*/Types: deb/' /etc/apt/sources.list.d/debian.sources
apt-get update -qq -o Acquire::Retries=5
apt-get download -qq -o APT::Sandbox::User=root sqop
dpkg-deb -x sqop_*.deb .
mkdir -p "$suite/${index%/*}"
/usr/lib/apt/apt-helper cat-file "$(apt-get indextargets --format '$(FILENAME)' 'Created-By: Packages' 'Codename: bookworm')" |
  without_keyring >"$suite/$index"
cat >"$suite/Release" <<END
Origin: Ubuntu
Label: Ubuntu
Suite: noble
Codename: noble
Date: $(date -Ru)
Architectures: $architecture
Components: main
SHA256:
 $(sha256sum <"$suite/$index" | cut -d' ' -f1) $(stat -c %s "$suite/$index") $index
END
usr/bin/sqop generate-key 'Imitation archive' >key
usr/bin/sqop extract-cert --no-armor <key >"$keyring"
usr/bin/sqop sign key <"$suite/Release" >"$suite/Release.gpg"

rm -rf /etc/apt/mirrors /etc/apt/sources.list.d/* /var/lib/apt/lists/*
printf 'Types: deb\nURIs: http://%s/ubuntu/\nSuites: noble\nComponents: main\nSigned-By: %s\n' "$gateway" "$keyring" \
  >/etc/apt/sources.list.d/ubuntu.sources
without_keyring -i /var/lib/dpkg/status
dpkg --purge debian-archive-keyring
rm /etc/os-release
printf '%s\n' 'NAME="Ubuntu"' ID=ubuntu ID_LIKE=debian 'VERSION_ID="24.04"' VERSION_CODENAME=noble >/etc/os-release

apt-get update -qq --error-on=any
apt-get check -qq
rm -rf "$work" /var/lib/apt/lists/*
[ ! -e /usr/share/keyrings/debian-archive-keyring.gpg ]
