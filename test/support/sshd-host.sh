#!/usr/bin/env bash
# sshd-host.sh KEYS SOCKET ADDRESS PORT [CHECKOUT [uutils]]
# Turns the current mount namespace into a server and runs sshd in it. /etc and /usr become overlays, so the users, sudo and
# anything that a test installs there stay private. The namespace must have its own /run. `shoal` runs from CHECKOUT, and
# is not installed without it. With "uutils", uutils and sudo-rs replace GNU's coreutils and sudo.
set -euo pipefail
keys=$1 socket=$2 address=$3 port=$4 checkout=${5:-}
packages=${SHOAL_TEST_CACHE:-/var/cache/shoal}/openssh
layers=${6:+${packages%/*}/uutils/usr:}$packages/usr
own=/run/test-server
[ "$(stat -c %d /run)" != "$(cat "$keys/machine-run-device")" ] || { echo "sshd-host: /run is not private" >&2; exit 1; }

if [ ! -d $own ]; then
  mkdir -p $own/{etc,usr}/{upper,work} $own/checkout /run/sshd /run/shoal
  # An overlay does not show the files that are mounted below it.
  cp -L /etc/resolv.conf /etc/hosts $own/etc/upper/
  mount -t overlay -o "lowerdir=/etc,upperdir=$own/etc/upper,workdir=$own/etc/work" overlay /etc
  mount -t overlay -o "lowerdir=$layers:/usr,upperdir=$own/usr/upper,workdir=$own/usr/work" overlay /usr

  # A login has only the system's PATH, and the new overlay hides the HAProxy that deploy/host-init.sh has mounted.
  for program in "${packages%/*}"/bin/*; do
    [ -e "/usr/local/sbin/${program##*/}" ] || cp -P "$program" /usr/local/sbin/
  done
  sh "$(dirname "$0")/../../deploy/mount-haproxy.sh"

  getent group docker >/dev/null || echo 'docker:x:61000:' >>/etc/group
  sed -i -E '/^(root|sshd|member|admin|guest):/d' /etc/passwd /etc/shadow
  add_user() { # add_user NAME UID GID
    echo "$1:x:$2:$3::$own/home/$1:/bin/bash" >>/etc/passwd
    echo "$1:$hash:20000:0:99999:7:::" >>/etc/shadow
    install -d -o "$2" -g "$3" "$own/home/$1"
  }
  hash=$(openssl passwd -6 -in "$keys/password")
  add_user root 0 0
  add_user member 61001 "$(getent group docker | cut -d: -f3)"
  add_user admin 61002 65534
  add_user guest 61003 65534
  echo 'sshd:x:61004:65534::/run/sshd:/usr/sbin/nologin' >>/etc/passwd
  printf '%s\n' 'Defaults !fqdn, secure_path="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"' \
    'root,admin ALL=(ALL) NOPASSWD: ALL' | install -m 440 /dev/stdin /etc/sudoers
  cp "$packages/etc/pam.d/sudo" /etc/pam.d/

  rm -f /usr/local/bin/shoal
  if [ -n "$checkout" ]; then
    # The checkout can be in a directory that only root can enter.
    mount --bind "$checkout" $own/checkout
    ln -s $own/checkout/deploy/shoal /usr/local/bin/shoal
  fi
  [ -e /run/shoal/shoal.sock ] || ln -s "$socket" /run/shoal/shoal.sock
  ln -sfn shoal/shoal.sock /run/docker.sock
fi
[ ! -S "$socket" ] || { chgrp docker "$socket" && chmod 660 "$socket"; }

install -m 644 "$keys/client.pub" $own/authorized_keys
install -m 600 "$keys/host" $own/host_key
cat >$own/sshd_config <<END
ListenAddress $address:$port
HostKey $own/host_key
AuthorizedKeysFile $own/authorized_keys
PermitRootLogin yes
StrictModes no
UsePAM no
DisableForwarding yes
PidFile none
END
exec /usr/sbin/sshd -D -e -f $own/sshd_config
