#!/bin/sh
# Replaces /init in the initrd of the guests of guests.sh. Mounts the root disk, and removes the parts of the boot that are
# slow under emulation and unrelated to Shoal. host.sh covers a complete system.
export PATH=/sbin:/bin
mount -t devtmpfs dev /dev
modprobe -a virtio_pci virtio_blk
mount -t ext4 -o noatime /dev/vda /root
# udev does not scan the devices that exist at boot, so it creates no links for them.
mkdir -p /dev/disk/by-id
ln -s /dev/vdb /dev/disk/by-id/virtio-script

units=/root/etc/systemd/system
if [ ! -e $units/basic.target.wants/vm-script.service ]; then
  rm /root/lib/systemd/system-generators/*
  for unit in systemd-udev-trigger systemd-remount-fs systemd-random-seed systemd-sysusers systemd-binfmt systemd-pstore \
    systemd-update-utmp systemd-tmpfiles-setup systemd-tmpfiles-setup-dev kmod-static-nodes systemd-network-generator modprobe@ \
    ldconfig lvm2-monitor blk-availability; do ln -sf /dev/null $units/$unit.service; done
  for unit in dev-hugepages dev-mqueue sys-kernel-debug sys-kernel-tracing sys-kernel-config sys-fs-fuse-connections; do
    ln -sf /dev/null $units/$unit.mount
  done
  ln -sf /dev/null $units/systemd-networkd.socket
  mkdir -p $units/basic.target.wants
  ln -s ../vm-script.service $units/basic.target.wants/
fi
mount -o move /dev /root/dev
exec run-init /root /sbin/init
