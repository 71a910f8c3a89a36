#!/bin/sh
# Prints what this process sees, as lines of "GROUP<tab>KEY<tab>VALUE". With an argument, the lines go to that file.
# The streams are examined before anything is redirected.
report=$(
  field() { printf '%s\t%s\t%s\n' "$1" "$2" "$(echo $3)"; }
  set -f
  for stream in 0:stdin 1:stdout 2:stderr; do
    path=/proc/$$/fd/${stream%:*}
    field stream "${stream#*:} type" "$(stat -Lc %F $path 2>&1)"
    [ -r $path ] && [ -w $path ] && access=yes || access=no
    field stream "${stream#*:} access" $access
  done
  tr '\0' '\n' </proc/$$/environ | while IFS= read -r entry; do field env "${entry%%=*}" "${entry#*=}"; done
  grep -E '^(Umask|Uid|Gid|Groups|Cap...|NoNewPrivs|Seccomp|SigBlk|Cpus_allowed_list|Mems_allowed_list):' /proc/self/status |
    while read -r name value; do field status "${name%:}" "$value"; done
  field process cwd "$(pwd)"
  field process oom_score_adj "$(cat /proc/$$/oom_score_adj)"
  field process descriptors "$(ls /proc/self/fd)"
  sed -n 's/^Max \(.\{22\}\)\(.\{42\}\).*/\2 \1/p' /proc/$$/limits | while read -r soft hard name; do field rlimit "$name" "$soft $hard"; done
  while read -r _ _ _ root target options rest; do
    set -- ${rest#*- }
    # Options of the host's file systems contain paths and sizes that belong to the host.
    case $1 in tmpfs | devpts | proc | mqueue) own=$3 ;; *) own= ;; esac
    [ "$root" = / ] || own=
    case $target in /etc/* | /sbin/* | /bin/*) set -- bind ;; esac
    field mount "$target" "$1 $options $own"
  done </proc/$$/mountinfo
  set +f
  # crun creates /dev/core even if the kernel has no /proc/kcore.
  stat -c '%n %F %a %u:%g %t:%T' /dev/* /dev/net/* 2>/dev/null | while read -r name value; do
    [ -e "$name" ] && field device "$name" "$value"
  done
  # The runtimes mask paths with different mounts, so the effect is compared as well.
  for path in /proc/keys /proc/timer_list /proc/kcore /proc/acpi /proc/scsi /sys/firmware; do
    field masked $path "$(if [ -d $path ]; then ls $path | wc -l; else stat -c %F $path; fi 2>&1)"
  done
  field masked "read-only" "$(grep -E ' /proc/(bus|fs|irq|sys|sysrq-trigger) ro,' /proc/$$/mountinfo | cut -d' ' -f5 | sort)"
  for link in /dev/* /etc/mtab; do [ -L "$link" ] && [ -e "$link" ] && field link "$link" "$(readlink "$link")"; done
  for file in / /etc /.dockerenv /etc/hosts /etc/hostname /etc/resolv.conf /etc/mtab /run/secrets /run/secrets/* "$PWD"; do
    [ -w "$file" ] && access=writable || access=
    [ -e "$file" ] && field file "$file" "$(stat -c '%a %u:%g' "$file") $access"
  done
  set -f
  for file in hosts hostname resolv.conf; do field content $file "$(grep -v '^#\|^$' /etc/$file 2>&1 | tr '\n' ';')"; done
  for name in kernel/hostname kernel/domainname kernel/shmmax net/ipv4/ip_forward net/ipv4/ping_group_range \
    net/ipv4/ip_unprivileged_port_start net/core/somaxconn net/ipv6/conf/lo/disable_ipv6; do
    field sysctl "$name" "$(cat /proc/sys/$name 2>&1)"
  done
  cd /sys/fs/cgroup
  for name in memory/memory.limit_in_bytes memory/memory.memsw.limit_in_bytes memory/memory.swappiness cpu/cpu.shares \
    cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us cpu/cpu.rt_runtime_us cpuset/cpuset.cpus pids/pids.max \
    blkio/blkio.throttle.read_bps_device blkio/blkio.throttle.write_iops_device \
    memory.max memory.swap.max memory.low cpu.max cpu.weight cpuset.cpus pids.max io.max; do
    [ -e $name ] && field cgroup $name "$(cat $name)"
  done
  [ -e devices/devices.list ] && field cgroup devices "$(sort devices/devices.list | tr '\n' ';')"
)
for name in stdout stderr; do
  (: >>/dev/$name) && opened=yes || opened=no
  report=$(printf '%s\nstream\t%s opens\t%s' "$report" $name $opened)
done
(: </dev/stdin) && opened=yes || opened=no
report=$(printf '%s\nstream\tstdin opens\t%s' "$report" $opened)
if [ $# -gt 0 ]; then echo "$report" >"$1.new" && mv "$1.new" "$1"; else echo "$report"; fi
