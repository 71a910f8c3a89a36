#!/bin/bash
# Runs in the VM on every boot, started by the unit that build.sh installs. Runs the test script with VM_BOOT=1, 2, ... and
# then powers off the VM, unless the script called vm-reboot. Communicates with run.sh through /dev/virtio-ports.
export HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8
export OUT=/root/out VM_BOOT
VM_BOOT=$(($(cat /root/boots 2>/dev/null || echo 0) + 1))
echo "$VM_BOOT" >/root/boots
if [ "$VM_BOOT" = 1 ]; then
  mkdir "$OUT"
  mv "$(dirname "$0")/shoal" /opt/shoal
  mkdir /opt/shoal/node_modules
  echo '/dev/disk/by-id/virtio-modules /opt/shoal/node_modules ext4 noatime 0 0' >>/etc/fstab
  systemctl daemon-reload
  mount /opt/shoal/node_modules
  compiled=/opt/shoal/node_modules/.cache/shoal
  rm -rf $compiled && mkdir -p $compiled
  cp -r "$(dirname "$0")/compiled/." $compiled && touch $compiled/build/.fresh
fi
printf '#!/bin/sh\n# A last call of a script: it is called again, with the next VM_BOOT, when the machine is back.\ntouch /run/vm-reboot\n' >/usr/local/sbin/vm-reboot
chmod 755 /usr/local/sbin/vm-reboot
cd "$(dirname "$0")/in" || exit
./script </dev/virtio-ports/in >/dev/virtio-ports/out 2>&1
code=$?
if [ -e /run/vm-reboot ]; then exec systemctl --no-block reboot; fi
tar -C "$OUT" -cf /dev/virtio-ports/files .
echo "$code" >/dev/virtio-ports/code
sleep 0.2
systemctl --no-block --force --force poweroff
