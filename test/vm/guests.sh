#!/usr/bin/env bash
# guests.sh COMMAND [ARGUMENT...]
# Runs Debian VMs (g1, g2, ...) with persistent disks on the switch of a local cluster. The cluster's other hosts are its
# managers h1, h2 and so on, which need no emulation. The guests have no route to other networks. Requires root.
#   up [COUNT [SETTINGS]]  Create the manager and COUNT guests (default: 2), and start shoald from this checkout in each.
#                          SETTINGS is the content of the guests' shoald.yaml.
#   add GUEST              Create and start one more guest, with the default settings
#   join GUEST...          Join the guests to the cluster as workers
#   exec GUEST SCRIPT      Run a bash script in a guest, also while its link is cut. Standard input is empty.
#   put GUEST FILE PATH    Copy a file into a guest
#   api GUEST PATH [ARG]   Call the guest's Engine API. Each ARG is passed to curl in the guest.
#   console GUEST          Print the output of the guest's serial console since its last boot
#   sync [GUEST...]        Install this checkout in the guests (default: all guests and managers), and restart shoald
#   restart GUEST...       Restart shoald, and wait for its API
#   cut GUEST...           Cut the power. Writes that were not flushed to the data disk are lost.
#   boot GUEST...          Boot with the same disks, and wait until the guests accept commands
#   unplug|plug GUEST      Cut or restore the network link. The guest keeps its carrier.
#   fail-disk GUEST        Fail all I/O to the data disk until the next boot
#   drop-flushes GUEST     Make the data disk ignore flushes until the next boot
#   address GUEST|MANAGER  Print the IP address
#   env                    Print the shell command that sets DOCKER_HOST for the manager
#   down                   Remove the guests, their disks and the manager
# The data disk of each guest holds the LVM volume group "shoal".
# Environment: VM_NAME (name of the local cluster, default: guests), VM_SUITE (default: bookworm), VM_MEMORY (default: 1536M),
# VM_DISK (size of the system disks, default: 6G), VM_MANAGERS (default: 1), VM_ROOT (another checkout for `up` to install),
# VM_KVM=no (emulate the CPU), VM_SHOALD=no (do not start shoald at boot), VM_NICE (the guests' nice value, default: 0).
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
program=guests.sh
. "$here/../../deploy/common.sh"
. "$here/qemu.sh"
name=${VM_NAME:-guests} suite=${VM_SUITE:-bookworm}
cache=${VM_CACHE:-${TMPDIR:-/tmp}/shoal-vm}
image=$cache/$suite-storage dir=$cache/cluster-$name
cluster_dir=${SHOAL_LOCAL_STATE:-/var/lib/shoal-local}/$name switch=shoal-$name-sw prefix=g

cluster() { "$root/deploy/local-cluster" "$1" --name "$name" "${@:2}"; }
address() { if [[ $1 == h? ]]; then echo "$(cat "$cluster_dir/subnet").${1#h}"; else echo "$(cat "$cluster_dir/subnet").10${1#g}"; fi; }

# Sends a request to the command server of guest-boot.sh. Returns the script's exit code, or 125 if the guest did not send one.
run() { # run GUEST SCRIPT [INPUT_FILE]
  local input=${3:-/dev/null}
  { echo "$(stat -Lc %s "$input") $(base64 -w0 <<<"$2")"; cat "$input"; } |
    in_switch bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" && cat >&3 && cat <&3' "700${1#g}" |
    awk -F '\001exit ' 'BEGIN { code = 125 } NF == 2 { printf "%s", $1; code = $2; next } { print; fflush() } END { exit code }'
}

wait_for_api() { wait_for "$1" 'for _ in {1..60}; do [ -S /run/shoal/shoal.sock ] && break; sleep 1; done; curl -sf --unix-socket /run/shoal/shoal.sock http://shoal/_ping'; }

# Packs the checkout in the layout of an installed package, so that a guest compiles nothing.
pack() {
  local stage=$dir/stage root=${VM_ROOT:-$root}
  need_node
  rm -rf "$stage"
  mkdir -p "$stage/dist/$(uname -m)"
  build_into "$stage/dist"
  sh "$root/native/build.sh"
  cp -P "$root"/node_modules/.cache/shoal/shoal-* "$stage/dist/$(uname -m)"
  tar --owner=0 --group=0 --exclude='*.ts' --exclude='*.md' -cf "$dir/shoal.tar" -C "$stage" dist -C "$root" package.json deploy
}

install() {
  [ -z "${VM_DISK:-}" ] || run "$1" 'resize2fs /dev/vda' >/dev/null
  run "$1" 'set -e; rm -rf /opt/shoal/{dist,deploy,agent}; tar -C /opt/shoal -x; cd /opt/shoal/deploy/systemd
    cmp -s shoald.service /etc/systemd/system/shoald.service || { cp shoald.service /etc/systemd/system/; systemctl daemon-reload; }
    sync' "$dir/shoal.tar"
  [ "${VM_SHOALD:-}" != no ] || return 0
  restart "$1"
}

restart() {
  run "$1" 'systemctl restart shoald'
  wait_for_api "$1"
}

create() {
  create_guest "$1"
  [ -z "${VM_DISK:-}" ] || qemu-img resize -q "$dir/$1/root" "$VM_DISK"
  truncate -s 4G "$dir/$1/data"
}

boot() {
  local number=${1#g} options="$kernel_options apparmor=0 audit=0 net.ifnames=0 systemd.unit=basic.target systemd.hostname=$1"
  options+=" systemd.setenv=VM_ADDRESS=$(address "$1") systemd.setenv=VM_SHOALD=${VM_SHOALD:-yes}"
  start_guest "$1" -kernel "$image/vmlinuz" -initrd "$dir/initrd" -append "$options" \
    -drive "file=$dir/script,format=raw,if=none,id=script,readonly=on" -device virtio-blk-pci,drive=script \
    -drive "file=$dir/modules,format=raw,if=none,id=modules,readonly=on" -device virtio-blk-pci,drive=modules \
    -drive "file=$dir/$1/data,format=raw,if=none,id=data,cache.no-flush=on,werror=report" -device virtio-blk-pci,drive=data \
    -netdev "tap,id=lan,ifname=$1,script=no,downscript=no" -device "virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:01:0$number" \
    -netdev "user,id=control,restrict=on,ipv6=off,hostfwd=tcp:127.0.0.1:700$number-:7000" -device virtio-net-pci,netdev=control,romfile= \
    -monitor "tcp:127.0.0.1:710$number,server=on,wait=off"
  wait_for "$1" true
}

api() { run "$1" "curl -sS --fail-with-body --unix-socket /run/shoal/shoal.sock $(printf '%q ' "${@:3}" "http://shoal$2")"; }

join() {
  local token
  token=$(curl -sSf --unix-socket "$cluster_dir/h1/shoal.sock" http://shoal/swarm | grep -o '"Worker":"[^"]*"' | cut -d'"' -f4)
  printf '{"ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"%s","RemoteAddrs":["%s:2377"],"JoinToken":"%s"}' \
    "$(address "$1")" "$(address h1)" "$token" >"$dir/$1/join"
  run "$1" 'curl -sS --fail-with-body --unix-socket /run/shoal/shoal.sock --json @- http://shoal/swarm/join' "$dir/$1/join"
}

up() {
  local guest
  [[ $1 =~ ^[1-9]$ ]] || die "invalid number of guests '$1': expected 1 to 9"
  [ ! -e "$dir" ] || die "cluster '$name' already exists: run \"$0 down\" first"
  "$here/build.sh" "$suite" storage
  mkdir "$dir"
  cluster up --hosts "${VM_MANAGERS:-1}" --managers "${VM_MANAGERS:-1}" --root "${VM_ROOT:-$root}" >/dev/null
  mke2fs -q -t ext4 -O ^has_journal -m 0 -d "$root/node_modules" "$dir/modules" 2G >/dev/null
  tar -C "$here" --transform s/guest-boot/guest/ -cf "$dir/script" guest-boot.sh
  # The kernel unpacks concatenated archives in order, if each is aligned to four bytes.
  cp "$image/initrd" "$dir/initrd"
  truncate -s %4 "$dir/initrd"
  cp "$here/guest-init.sh" "$dir/init"
  (cd "$dir" && echo init | busybox cpio -o -H newc >>initrd)
  for guest in $(seq -f g%g "$1"); do create "$guest"; done
  each boot $(guests) &
  pack
  wait $!
  [ -z "$2" ] || for guest in $(guests); do run "$guest" "mkdir -p /etc/shoal && echo $(printf %q "$2") >/etc/shoal/shoald.yaml"; done
  each install $(guests)
}

down() {
  each cut_power $(guests)
  cluster down
  rm -rf "$dir"
}

command=${1:-help}; shift || true
case $command in exec | put | api | console | unplug | plug | fail-disk | drop-flushes) known "${1:-}" ;; esac
case $command in
up) up "${1:-2}" "${2:-}" ;;
add) create "$1"; boot "$1"; install "$1" ;;
join) each join "$@" ;;
exec) run "$1" "${*:2}" ;;
put) run "$1" "cat >$(printf %q "$3")" "$2" ;;
api) api "$@" ;;
console) cat "$dir/$1/console" ;;
sync)
  pack
  [ $# -gt 0 ] || { for host in "$cluster_dir"/h?; do cluster restart --host "${host##*/}" --root "$root" >/dev/null; done; set -- $(guests); }
  each install "$@" ;;
restart) each restart "$@" ;;
cut) each cut_power "$@" ;;
boot) each boot "$@" ;;
unplug) in_switch ip link set "$1" nomaster ;;
plug) in_switch ip link set "$1" master br0 ;;
fail-disk) in_switch bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" && printf "drive_del data\ninfo status\n" >&3 && grep -qam1 "VM status" <&3' "710${1#g}" ;;
drop-flushes) run "$1" 'sysctl -q vm.dirty_writeback_centisecs=0 && echo "write through" >/sys/block/loop100/queue/write_cache' ;;
address) address "$1" ;;
env) cluster env ;;
down) down ;;
*) sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
