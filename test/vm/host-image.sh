#!/usr/bin/env bash
# Builds the disk image of deploy/host-image and boots it in a VM. Checks that the VM joins the cluster of a manager on this
# machine and runs a task. The last line is "N passed, N failed".
set -uo pipefail
cd "$(dirname "$0")/../.."
bash deploy/setup.sh || exit 1
for name in qemu-system-x86_64:qemu-system-x86 ovmf:ovmf; do
  [ "${name%:*}" != ovmf ] || [ ! -e /usr/share/ovmf/OVMF.fd ] || continue
  command -v "${name%:*}" >/dev/null || DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${name#*:}" >/dev/null || exit 1
done
cluster=himage passed=0 failed=0 machine=''
work=$(mktemp -d "${TMPDIR:-/tmp}/shoal-host-image.XXXXXX")
leave() {
  [ -z "$machine" ] || kill "$machine" 2>/dev/null
  deploy/local-cluster down --name $cluster
  rm -rf "$work"
}
trap leave EXIT
check() { # check WHAT COMMAND...
  local what=$1; shift
  if "$@" >"$work/said" 2>&1; then passed=$((passed + 1)); echo "ok    [$SECONDS s] $what"
  else failed=$((failed + 1)); echo "FAIL  [$SECONDS s] $what"; sed 's/^/      /' "$work/said"; fi
}
within() { # within SECONDS COMMAND...
  local until=$((SECONDS + $1)); shift
  until "$@"; do [ $SECONDS -lt $until ] || return 1; sleep 2; done
}
ready() { docker node ls --format '{{.Hostname}} {{.Status}}' | grep -qx "$1 Ready"; }

image=${HOST_IMAGE:-}
if [ -z "$image" ]; then image=$work/host.raw; check 'the image is made' deploy/host-image/build.sh "$image"; fi
deploy/local-cluster up --name $cluster --hosts 1 --managers 1 >/dev/null || exit 1
eval "$(deploy/local-cluster env --name $cluster)"
address=$(deploy/local-cluster status --name $cluster | grep -oE '([0-9]+\.){3}[0-9]+' | head -n 1)
token=$(deploy/shoal cluster join-token worker | grep -o 'SWMTKN[^ ]*')
# Without KVM, a busy VM can delay heartbeats by several seconds.
docker swarm update --dispatcher-heartbeat 30s >/dev/null

kvm='-accel kvm'
[ "${VM_KVM:-}" != no ] || kvm=''
# Pass the join settings through SMBIOS, where a cloud would use cloud-init. The token appears in no file or log in the VM.
printf 'io.systemd.credential:shoal.join=shoal.join=%s:2377 shoal.token=%s' "$address" "$token" >"$work/credential"
# shellcheck disable=SC2086
qemu-system-x86_64 -name shoal-host-image -nodefaults -display none -M q35 $kvm -accel tcg,thread=multi,tb-size=1024 -cpu max -smp 2 -m 3G \
  -bios /usr/share/ovmf/OVMF.fd -smbios "type=11,path=$work/credential" \
  -smbios type=11,value=io.systemd.credential:system.hostname=far \
  -smbios type=11,value=io.systemd.boot.kernel-cmdline-extra=systemd.journald.forward_to_console=1 \
  -drive "file=$image,format=raw,if=virtio,snapshot=on" -nic user,model=virtio-net-pci -device virtio-rng-pci \
  -serial "file:$work/console" &
machine=$!
check 'the host joins by itself' within 1800 ready far
check 'an image is loaded on the manager' sh -c "sh deploy/images/build.sh '$work/web.tar' shoal-web:1 && docker load -qi '$work/web.tar'"
check 'a service runs on the new host, which gets the image from the manager' \
  timeout 900 docker service create -q --name far --constraint node.hostname==far --no-resolve-image shoal-web:1
check 'the token is not left on the host' sh -c '! grep -a SWMTKN "$0"' "$work/console"
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
