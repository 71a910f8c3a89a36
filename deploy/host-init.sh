#!/usr/bin/env bash
# The init process of a local-cluster host, in that host's PID, mount and UTS namespaces. Restarts shoald whenever it exits,
# and reaps orphans. Killing this process immediately kills every process on the host.
#   host-init.sh ROOT DIR NAME ADDRESS CGROUP_PARENT
root=$1 dir=$2 name=$3 address=$4 parent=$5
hostname "$name"
# Unmount the inherited network namespace mounts, so that this host does not keep them alive, and mount a private /run.
awk '$5 ~ /^\/run\/netns/ {print $5}' /proc/self/mountinfo | sort -ru | xargs -r umount -l 2>/dev/null
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/lock /run/netns
sh "${0%/*}/mount-haproxy.sh"
resolv_conf=$dir/../site/resolv.conf
if [ ! -f "$resolv_conf" ] && [ -n "${SHOAL_LOCAL_RESOLVER:-}" ]; then
  resolv_conf=/run/resolv.conf
  echo "nameserver $SHOAL_LOCAL_RESOLVER" >"$resolv_conf"
fi
if [ -f "$resolv_conf" ]; then
  # With systemd-resolved, /etc/resolv.conf is a link into /run, which is empty here.
  target=$(readlink -m /etc/resolv.conf)
  [[ $target != /run/* ]] || install -D /dev/null "$target"
  mount --bind "$resolv_conf" "$target"
fi
extra=()
[ -f "$dir/shoald.args" ] && mapfile -t extra <"$dir/shoald.args"
[ -f "$dir/../shoald.args" ] && mapfile -t -O "${#extra[@]}" extra <"$dir/../shoald.args"
child=''
machine_path=$PATH
trap 'ending=yes; [ -n "$child" ] && kill -TERM "$child" 2>/dev/null' TERM INT
ending=''
while [ -z "$ending" ]; do
  rm -f "$dir/shoal.sock"
  # Reread these files on every start, so that a change takes effect at the next restart, like a package upgrade.
  [ -f "$dir/path" ] && PATH="$(cat "$dir/path"):$machine_path" || PATH=$machine_path
  [ -f "$dir/root" ] && root=$(cat "$dir/root")
  bash "$root/deploy/shoald" --state-dir "$dir/state" --run-dir /run/shoal --socket "$dir/shoal.sock" \
    --hostname "$name" --advertise-address "$address" --cgroup-parent "$parent" "${extra[@]}" >>"$dir/shoald.log" 2>&1 &
  child=$!
  while kill -0 "$child" 2>/dev/null; do wait "$child"; done
  [ -n "$ending" ] || sleep 0.2
done
