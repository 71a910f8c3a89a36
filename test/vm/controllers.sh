#!/bin/bash
# Tests a host without the memory controller, as Raspberry Pi OS is by default, and without a kernel module. Uses runc.
# Requires cgroup_disable=memory on the kernel command line, and checks.sh and web.tar in the same directory.
. ./checks.sh
runs() { docker service ps --format '{{.CurrentState}} {{.Error}}' --no-trunc "$1" | grep ^Running; }
doctor() { /opt/shoal/deploy/shoal doctor >doctor.txt; cat doctor.txt; }

machine
sed -i '/\/wireguard\.ko/d' "/lib/modules/$(uname -r)/modules.dep"
mkdir -p /etc/shoal && echo 'default-runtime: runc' >/etc/shoal/shoald.yaml
cp /opt/shoal/deploy/systemd/shoald.service /etc/systemd/system/
check 'the unit starts' systemctl start shoald
check 'the API answers' soon docker version
check 'docker info reports runc and no memory limits' same 'runc false' "$(docker info -f '{{.DefaultRuntime}} {{.MemoryLimit}}')"
check 'an image is loaded' docker load -qi web.tar
check 'docker run discards a memory limit with a warning' prints 'Limitation discarded' \
  docker run -d --name own --network none --memory 64m --pids-limit 50 shoal-web:1 sleep 600
check 'runc runs the container' prints running sh -c 'runc --root "$(dirname "$(dirname "$(find /run/shoal -name state.json)")")" list'
check 'docker stats works' docker stats --no-stream own
# Without KVM, a busy VM can delay heartbeats by several seconds.
check 'a cluster is created' docker swarm init --advertise-addr 10.0.2.15 --dispatcher-heartbeat 30s
check 'a service has a memory limit and a reservation' docker service create -qd --name limited --no-resolve-image \
  --limit-memory 64m --reserve-memory 32m --limit-pids 50 --restart-condition none shoal-web:1 sleep 600
check 'its task runs' soon runs limited
check 'with its other limit' same 50 "$(docker exec "$(docker ps -qf name=limited)" cat /sys/fs/cgroup/pids.max)"
check 'shoald logs the discarded limit' prints 'Limitation discarded' journalctl -u shoald
check 'the doctor reports the controller' prints 'the memory cgroup controller is missing' doctor
check 'and the module' grep 'the kernel has no wireguard module' doctor.txt
finish
