#!/usr/bin/env bash
# servers.sh COMMAND [ARGUMENT...]
# Runs Debian VMs (s1, s2, ...) that resemble rented servers. They boot a complete systemd, run sshd, and have neither Shoal
# nor its dependencies. Server N has the address 203.0.113.N, in a network namespace without a route to other networks.
# Requires root.
#   up [COUNT [--preinstall]]
#                          Create and boot COUNT servers (default: 2). With --preinstall, they have Shoal's dependencies.
#   client COMMAND...      Run a command on the servers' network. Its `ssh` can log in as root or debian (with sudo), and its
#                          `shoal` is this checkout's, with contexts of its own.
#   exec SERVER SCRIPT     Run a shell script on a server as root
#   console SERVER         Print the output of the server's serial console since it was powered on
#   reboot SERVER...       Reboot through systemd, and wait for sshd
#   cut SERVER...          Cut the power
#   boot SERVER...         Power on with the same disk, and wait for sshd
#   directory              Print the directory that holds the servers' files until `down`
#   down                   Remove the servers, their disks and their network, and stop the client's processes
# Environment: VM_NAME (name of this set of servers, default: servers), VM_SUITE (default: bookworm), VM_MEMORY (default: 1536M),
# VM_KVM=no (emulate the CPU), VM_NICE (the servers' nice value, default: 0).
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
program=servers.sh
. "$here/../../deploy/common.sh"
. "$here/qemu.sh"
name=${VM_NAME:-servers} suite=${VM_SUITE:-bookworm}
cache=${VM_CACHE:-${TMPDIR:-/tmp}/shoal-vm}
image=$cache/$suite-server dir=$cache/servers-$name switch=shoal-vm-$name prefix=s

# The client's proxy is a closed port, so that the client cannot reach a registry.
client=(nsenter --net="/run/netns/$switch" env -u DOCKER_HOST -u DOCKER_CONTEXT PATH="$dir/bin:$PATH" DOCKER_CONFIG="$dir/docker"
  XDG_CACHE_HOME="$dir/cache" {http,https}_proxy=http://127.0.0.1:9 {HTTP,HTTPS}_PROXY=http://127.0.0.1:9 {no_proxy,NO_PROXY}=)

# The servers' services get the same proxy. The servers have no resolv.conf, so their resolver is a closed port too.
closed_proxy=$(echo systemd.setenv={HTTP,HTTPS}_PROXY=http://127.0.0.1:9 systemd.setenv=NO_PROXY=203.0.113.0/24)

# All scripts share one connection, because a login takes seconds under emulation.
run() { # run SERVER SCRIPT
  "${client[@]}" ssh -o ControlMaster=auto -o ControlPersist=600 -o ControlPath="$dir/$1/ssh" -o ConnectTimeout=60 \
    -o ServerAliveInterval=15 "root@203.0.113.${1#s}" "$2"
}
disconnect() { [ ! -S "$dir/$1/ssh" ] || ssh -F none -q -O exit -S "$dir/$1/ssh" "$1" || true; }

boot() {
  start_guest "$1" -kernel "$image/vmlinuz" -initrd "$image/initrd" \
    -append "root=/dev/vda rw $kernel_options $closed_proxy systemd.hostname=$1" \
    -netdev "tap,id=lan,ifname=$1,script=no,downscript=no" -device "virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:02:0${1#s}"
  wait_for "$1" 'systemctl is-system-running --wait || true'
}

reboot() {
  local before
  before=$(run "$1" 'cat /proc/sys/kernel/random/boot_id')
  # ssh exits with 255 if the shutdown closes the connection first.
  run "$1" 'systemctl reboot' || [ $? = 255 ]
  disconnect "$1"
  wait_for "$1" "! grep -q $before /proc/sys/kernel/random/boot_id"
}

power_off() {
  cut_power "$1"
  disconnect "$1"
}

up() {
  local server disk=$image/disk
  [[ $1 =~ ^[1-9]$ ]] || die "invalid number of servers '$1': expected 1 to 9"
  [ ! -e "$dir" ] || die "the servers '$name' already exist: run \"$0 down\" first"
  "$here/build.sh" "$suite" server
  if [ "$2" = --preinstall ]; then
    disk=$image/preinstalled
    "$here/preinstall.sh" "$image/disk" "$disk"
  fi
  mkdir -p "$dir/bin"
  ln -s "$root/deploy/shoal" "$dir/bin/shoal"
  # ssh ignores $HOME, so a wrapper selects the configuration.
  printf '#!/bin/sh\nexec %q -F %q "$@"\n' "$(command -v ssh)" "$dir/ssh_config" >"$dir/bin/ssh"
  chmod 755 "$dir/bin/ssh"
  printf '%s\n' "IdentityFile $image/key" 'IdentitiesOnly yes' "UserKnownHostsFile $dir/known_hosts" \
    'StrictHostKeyChecking accept-new' 'BatchMode yes' 'LogLevel ERROR' >"$dir/ssh_config"
  ip netns add "$switch"
  in_switch ip -batch - <<TEXT
link set lo up
link add br0 up address 52:54:00:00:02:64 type bridge
address add 203.0.113.100/24 dev br0
TEXT
  for server in $(seq -f s%g "$1"); do create_guest "$server" "$disk"; done
  each boot $(guests)
}

down() {
  each power_off $(guests)
  if [ -e "/run/netns/$switch" ]; then
    ip netns pids "$switch" | xargs -r kill 2>/dev/null || true
    ip netns delete "$switch"
  fi
  rm -rf "$dir"
}

command=${1:-help}; shift || true
case $command in exec | console) known "${1:-}" ;; esac
case $command in
up) up "${1:-2}" "${2:-}" ;;
client) exec "${client[@]}" "$@" ;;
exec) run "$1" "${*:2}" ;;
console) cat "$dir/$1/console" ;;
reboot) each reboot "$@" ;;
cut) each power_off "$@" ;;
boot) each boot "$@" ;;
directory) echo "$dir" ;;
down) down ;;
*) sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
