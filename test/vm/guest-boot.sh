#!/bin/bash
# Runs in a guest of guests.sh on every boot. Sets up the network and the disks, starts shoald, and serves commands.
export HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8

# Serves one request: a line with the length of the input and the script in Base64, followed by the input.
if [ "${1:-}" = serve ]; then
  read -r length script || exit
  script=$(base64 -d <<<"$script")
  if [ "$length" = 0 ]; then bash -c "$script" </dev/null 2>&1; else head -c "$length" | bash -c "$script" 2>&1; fi
  printf '\001exit %s\n' $?
  exit
fi

set -e
exec >/dev/console 2>&1
modprobe -a virtio_net loop dm_mod
# The default route leads to an unused address. eth1 is the control link, which only reaches QEMU.
ip -batch - <<TEXT
address add $VM_ADDRESS/24 dev eth0
link set eth0 up
route add default via ${VM_ADDRESS%.*}.253
address add 10.0.2.15/24 dev eth1
link set eth1 up
TEXT
mount --mkdir -o ro /dev/vdc /opt/shoal/node_modules

# Killing QEMU loses no write that has reached it. A buffered loop device therefore acts as the disk's volatile write cache.
# The offset hides the physical volume on the underlying disk from LVM.
losetup --offset 1M /dev/loop100 /dev/vdd
if [ ! -e /root/prepared ]; then
  vgcreate -q shoal /dev/loop100
  touch /root/prepared
  sync
fi

[ "$VM_SHOALD" = no ] || [ ! -e /etc/systemd/system/shoald.service ] || systemctl start --no-block shoald
SYSTEMD_LOG_LEVEL=warning exec systemd-socket-activate --accept --inetd --listen 10.0.2.15:7000 "$0" serve
