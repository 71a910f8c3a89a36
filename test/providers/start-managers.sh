#!/usr/bin/env bash
# start-managers.sh PACKAGES ADDRESS
# Starts systemd-networkd and NetworkManager from the unpacked PACKAGES on a host of local-cluster, and installs their clients there.
# networkd gets a file that matches all links. The programs exit with the host.
set -euo pipefail
packages=$1 address=$2 own=/run/managers
root=$own/root
mkdir -p $own/{root,upper,work,bin,bin-work} /run/{dbus,systemd/network,systemd/netif,NetworkManager/conf.d}
mount -t overlay -o "lowerdir=$packages,upperdir=$own/upper,workdir=$own/work" overlay $root
for directory in lib lib64; do [ -e $root/$directory ] || ln -s usr/$directory $root/$directory; done
mkdir -p $root/{run,proc,sys,dev,tmp}
[ -L $root/var/run ] || ln -s /run $root/var/run
for directory in run proc dev; do mount --bind /$directory $root/$directory; done
# With a read-only /sys, neither program waits for udev.
mount -t sysfs sysfs $root/sys
mount -o remount,bind,ro $root/sys
printf '%s\n' root:x:0:0::/:/bin/false systemd-network:x:998:998::/:/bin/false >$root/etc/passwd
printf '%s\n' root:x:0: systemd-network:x:998: >$root/etc/group
tr -d - </proc/sys/kernel/random/uuid >$root/etc/machine-id
chown 998:998 /run/systemd/netif

cat >$root/etc/bus.conf <<END
<busconfig>
  <type>system</type>
  <listen>unix:path=/run/dbus/system_bus_socket</listen>
  <policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>
END
printf '[Match]\nName=eth0\n[Network]\nAddress=%s/24\nIPv6AcceptRA=no\n' "$address" >/run/systemd/network/10-eth0.network
printf '[Match]\nName=lo\n[Network]\nKeepConfiguration=yes\n' >/run/systemd/network/10-lo.network
printf '[Match]\nName=*\n[Network]\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' >/run/systemd/network/90-all.network
printf '[main]\nplugins=keyfile\ndns=none\nno-auto-default=*\nauth-polkit=false\n[keyfile]\nunmanaged-devices=interface-name:eth0\n' \
  >$root/etc/NetworkManager/NetworkManager.conf

chroot=$(command -v chroot)
for client in networkctl nmcli; do
  printf '#!/bin/sh\nSYSTEMD_IGNORE_CHROOT=1 exec %s %s %s "$@"\n' "$chroot" $root $client >$own/bin/$client
  chmod +x $own/bin/$client
done
mount -t overlay -o "lowerdir=/usr/bin,upperdir=$own/bin,workdir=$own/bin-work" overlay /usr/bin

exec </dev/null >$own/log 2>&1
chroot $root /usr/bin/dbus-daemon --config-file=/etc/bus.conf --fork
setsid -f chroot $root /lib/systemd/systemd-networkd
setsid -f chroot $root /usr/sbin/NetworkManager --no-daemon
