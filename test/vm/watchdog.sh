#!/bin/bash
# Fences a CSI volume with the kernel's softdog device. The first boot ends with the reset that the device causes.
# Requires shoal.deb, checks.sh and web.tar (built by deploy/images/build.sh) in the same directory.
. ./checks.sh
lease=45
size() { stat -c %s /srv/csi/volumes/*/data/log; }
writes() { local before; before=$(size) && sleep 2 && [ "$(size)" -gt "$before" ]; }
device() { echo $(cat /sys/class/watchdog/watchdog0/{state,timeout}); }
mounts() { findmnt -rno TARGET | grep -E '^/run/shoal/csi/.*/(staged|published)/'; }
fenced() { [ -z "$(mounts)" ] && ! writes; }
# The test image has no Node, so the driver uses the checkout's.
start_driver() {
  local path binds=()
  mkdir -p /srv/csi/faults
  for path in /usr /lib /lib64 /opt/shoal; do binds+=(--mount "type=bind,src=$path,dst=$path,ro"); done
  docker service create -qd --name driver --label shoal.csi.id=strict.csi.test --label shoal.csi.type=monolith \
    --mount type=bind,src=/srv/csi,dst=/storage "${binds[@]}" shoal-web:1 \
    /opt/shoal/node_modules/.bin/node /opt/shoal/test/e2e/support/csi-driver.ts /storage vm
}

if [ "$VM_BOOT" != 1 ]; then
  check 'the device reset the host, and only when the volume was busy' rm /root/expects-reset
  check 'the task writes again' soon writes
  check 'the device is active again' same 'active 5' "$(device)"
  check 'the package is purged' apt_do purge shoal
  check 'the volume is unmounted' same '' "$(mounts)"
  check "the volume's data is kept" size
  check 'the device is stopped' same 'inactive 5' "$(sleep 1; device)"
  finish
fi

machine
echo softdog >/etc/modules-load.d/softdog.conf
check 'softdog is loaded' modprobe softdog
mkdir /etc/shoal
echo 'volume-watchdog-device: /dev/watchdog' >/etc/shoal/shoald.yaml
check 'the package is installed' apt_do -o Dpkg::Options::=--force-confold install ./shoal.deb
check 'the API answers' soon docker version
# Without KVM, a busy VM can delay heartbeats by several seconds.
check 'a cluster is created' docker swarm init --advertise-addr 10.0.2.15 --dispatcher-heartbeat 30s
check 'an image is loaded' docker load -qi web.tar
check 'the CSI driver starts' start_driver
check 'the device is not used without a lease' same inactive "$(cat /sys/class/watchdog/watchdog0/state)"
check 'a volume has a lease' docker volume create -d strict.csi.test --type mount --label "shoal.volume.watchdog=${lease}s" files
check 'a service mounts it' docker service create -qd --name writer --mount type=cluster,src=files,dst=/data shoal-web:1 \
  sh -c 'while echo line >>/data/log; do sleep 1; done'
check 'the task writes' soon writes
check 'the device is active' same 'active 5' "$(device)"

systemctl stop shoald
check 'without shoald, the task is killed and the volume is unmounted' soon fenced
check 'the host is not reset' sleep 10
systemctl start shoald
check 'with shoald, the task writes again' soon writes

# An open file on the host keeps the volume from being unmounted.
exec 3<"$(mounts | grep /published/)/log"
systemctl stop shoald
touch /root/expects-reset
# The VM's file systems have no journal.
for _ in $(seq $((lease + 30))); do sync; sleep 1; done
check 'the device resets the host when the volume is busy' false
finish
