#!/usr/bin/env bash
# machine.sh DIRECTORY CGROUP COMMAND...
# Runs a command in DIRECTORY/root, with private namespaces and an empty environment. run.sh starts this script as the first
# process of new PID and mount namespaces, so every process, mount and network namespace is removed when the script exits.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
machine=$1 cgroup=$2 root=$1/root; shift 2
. "$here/cgroups.sh"
subnet=192.168.122 scenario=$(cat "$root/opt/first-run/scenario")

# The network namespace `machine` has a default route to `gateway`, which has no other link. The gateway accepts connections for
# the package registries, and passes them through Unix sockets to a forwarder in this machine's network.
create_network() {
  local url host port address index=9 inner=() outer=()
  local -A addresses=()
  mkdir -p /run/netns
  mount -t tmpfs tmpfs /run/netns
  ip netns add gateway
  ip netns add machine
  ip -n gateway link add lan type veth peer name eth0 netns machine
  printf '%s\n' 'link set lo up' 'link set lan up' "address add $subnet.1/24 dev lan" | ip -n gateway -batch -
  printf '%s\n' 'link set lo up' 'link set eth0 up' "address add $subnet.2/24 dev eth0" "route add default via $subnet.1" | ip -n machine -batch -
  # The gateway rejects all other traffic immediately, so that no client waits for a timeout.
  ip netns exec gateway sh -c 'cd /proc/sys/net/ipv4 && echo 1 >ip_forward && echo 0 >icmp_ratemask'
  echo first-run >"$root/etc/hostname"
  rm -f "$root/etc/resolv.conf"
  echo "nameserver $subnet.1" >"$root/etc/resolv.conf"
  printf '127.0.0.1 localhost\n::1 localhost ip6-localhost\n127.0.1.1 first-run\n' >"$root/etc/hosts"
  while read -r host port; do
    index=$((index + 1))
    if [ -z "${addresses[$host]:-}" ]; then
      if [[ $host =~ ^[0-9.]+$ ]]; then address=$host; else address=$subnet.$index; echo "$address $host" >>"$root/etc/hosts"; fi
      ip -n gateway address add "$address/32" dev lan
      addresses[$host]=$address
    fi
    inner+=("${addresses[$host]}:$port" "/run/netns/$index.sock")
    outer+=("/run/netns/$index.sock" "$host:$port")
  done < <(
    while read -r url; do
      [[ $url =~ ^(https?)://([^/@]*@)?([^/:]+)(:([0-9]+))? ]] || continue
      if [ "${BASH_REMATCH[1]}" = https ]; then port=443; else port=80; fi
      echo "${BASH_REMATCH[3]} ${BASH_REMATCH[5]:-$port}"
    done <"$machine/registries" | sort -u
  )
  start_server node "$here/forward.mjs" "${outer[@]}"
  start_server ip netns exec gateway node "$here/forward.mjs" "${inner[@]}"
  [ "$scenario" != no-mirror ] ||
    start_server ip netns exec gateway node "$here/archive.mjs" "$subnet.1" "$root/srv/archive" "$(head -n 1 "$machine/registries")"
}
# Starts a server, and waits until it prints its first line.
start_server() { read -r _ < <(exec setsid "$@" </dev/null) || { echo "first-run: cannot start $*" >&2; exit 1; }; }

# A root that runs systemd gets neither the disks nor the console of this machine.
create_devices() {
  mount -t tmpfs -o mode=755 tmpfs "$root/dev"
  cp -a /dev/{null,zero,full,random,urandom,tty} "$root/dev"
  mkdir "$root"/dev/{net,shm,pts}
  mknod -m 666 "$root/dev/net/tun" c 10 200
  ln -s pts/ptmx "$root/dev/ptmx"
  ln -s /proc/self/fd "$root/dev/fd"
}

mount_file_systems() {
  mount --bind "$root" "$root"
  mount -t tmpfs -o mode=755 tmpfs "$root/run"
  mkdir -m 1777 "$root/run/lock"
  if [ "$scenario" = release ]; then
    create_devices
  else
    # Loop devices appear only in the kernel's own device file system.
    mount --bind /dev "$root/dev"
  fi
  mount -t tmpfs tmpfs "$root/dev/shm"
  mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts "$root/dev/pts"
  nsenter --net=/run/netns/machine mount -t sysfs sysfs "$root/sys"
  [ "$scenario" = release ] || ! mountpoint -q /sys/kernel/security || mount --bind /sys/kernel/security "$root/sys/kernel/security"
  mkdir -p "$root/opt/first-run/logs"
  [ ! -d "$machine/logs" ] || mount --bind "$machine/logs" "$root/opt/first-run/logs"
}

# Moves this process into the run's cgroups, and mounts them as the hierarchies of the root.
join_cgroups() {
  local path type own
  if [ ! -e /sys/fs/cgroup/cgroup.controllers ]; then
    mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"
    find /sys/fs/cgroup -maxdepth 1 -type l -exec cp -P {} "$root/sys/fs/cgroup" \;
  fi
  while read -r path type; do
    own=$(create_cgroup "$path" "$type" "$cgroup")
    mkdir -p "$root$path"
    mount --bind "$own" "$root$path"
    echo $$ >"$own/cgroup.procs"
  done <<<"$(hierarchies)"
}

# Replace the files instead of overwriting them, because another run in this root can still be reading them.
cp --remove-destination "$here"/{steps,try-it,no-mirror,boot}.sh "$root/opt/first-run"
create_network
mount_file_systems
join_cgroups
# Unlike chroot, pivot_root also applies to processes that join the mount namespace later, and it permits user namespaces.
# On cgroup v2, the processes then leave the namespace's root cgroup, so that it can delegate controllers.
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin nsenter --net=/run/netns/machine unshare --mount --uts --ipc --cgroup bash -ec '
  if [ -e "$0/sys/fs/cgroup/cgroup.controllers" ]; then
    mkdir "$0/sys/fs/cgroup/init.scope"
    echo $$ >"$0/sys/fs/cgroup/init.scope/cgroup.procs"
  fi
  exec unshare --pid --fork bash -ec "
    cd \"\$0\"
    mount -t proc proc proc
    pivot_root . mnt
    hash -r
    umount --lazy /mnt
    mount --make-rshared /
    hostname first-run
    exec \"\$@\"
  " "$0" "$@"
' "$root" "$@"
