# Shell functions that run in a container of the stand-in image. Each prints lines of "GROUP<tab>KEY<tab>VALUE".
PATH=/.probe/bin
field() { printf '%s\t%s\t%s\n' "$1" "$2" "$(set -f; echo $3)"; }

# The server can still be starting when the engine reports the container as running.
for _ in $(seq 100); do pid=$(probe ask pid) && break; usleep 100000; done
main=/proc/$pid

process() {
  field encoded command "$(base64 -w0 $main/cmdline)"
  field encoded environment "$(base64 -w0 $main/environ)"
  grep -E '^(Umask|Uid|Gid|Groups|CapEff|CapBnd|NoNewPrivs|Seccomp|Cpus_allowed_list):' $main/status |
    while read -r name value; do field process "${name%:}" "$value"; done
  field process directory "$(readlink $main/cwd)"
  field process isPid1 "$([ "$pid" = 1 ] && echo yes || echo no)"
  field process oom_score_adj "$(cat $main/oom_score_adj)"
  field process stdin "$(readlink $main/fd/0 | tr -d '0-9')"
  field process hostname "$(hostname)"
  field process domainname "$(cat /proc/sys/kernel/domainname)"
  field process root "$(awk '$5 == "/" {print substr($6, 1, 2)}' $main/mountinfo)"
  field process sysfs "$(awk '$5 == "/sys" {print substr($6, 1, 2)}' $main/mountinfo)"
  field process built "$(cat /built/* 2>/dev/null)"
  sed -n 's/^Max \(.\{22\}\)\(.\{42\}\).*/\2 \1/p' $main/limits | while read -r soft hard name; do field limits "$name" "$soft $hard"; done
  for name in net pid ipc uts; do field namespaces $name "$(readlink $main/ns/$name)"; done
  field mountPoints all "$(cut -d' ' -f5 $main/mountinfo)"
  find /dev -xdev \( -type c -o -type b \) ! -name console -exec stat -c '%n %t:%T %a' {} + | while read -r name value; do field devices "$name" "$value"; done
  for name in memory/memory.limit_in_bytes memory/memory.soft_limit_in_bytes memory/memory.memsw.limit_in_bytes \
    memory/memory.swappiness cpu/cpu.shares cpu/cpu.cfs_quota_us pids/pids.max memory.max memory.low memory.swap.max cpu.max cpu.weight pids.max; do
    [ ! -e /sys/fs/cgroup/$name ] || field cgroup "${name#*/}" "$(cat /sys/fs/cgroup/$name)"
  done
}

sysctl_value() { field sysctls "$1" "$(sysctl -n "$1" 2>&1)"; }
device() { field deviceOpens "$1" "$( (: <"$1") 2>/dev/null && echo yes || echo no)"; }

# mount_point PATH
mount_point() {
  field "mounts $1" file "$(stat -Lc '%F %a %u:%g' "$1" 2>&1 | sed 's/ empty//')"
  [ -e "$1" ] || return 0
  [ ! -f "$1" ] || field "mounts $1" content "$(md5sum 2>&1 <"$1")"
  field "mounts $1" options "$(awk -v path="$(realpath "$1")" '$5 == path {last = $6} END {print last}' $main/mountinfo | tr , '\n' | grep -xE 'r[ow]|noexec')"
}
size() { field "mounts $1" blocks "$(stat -fc %b "$1")"; }
secret() {
  field "files $1" content "$(md5sum 2>&1 <"$1")"
  field "files $1" mode "$(stat -Lc %a "$1" 2>&1)"
  field "files $1" owner "$(stat -Lc %u:%g "$1" 2>&1)"
}
tree() {
  [ -d "$1" ] || return 0
  find "$1/" -mindepth 1 ! -name '.written-by-*' -exec stat -c '%n	%A %u:%g' {} + 2>/dev/null | sed 's/^/entries	/'
  find "$1/" -type f ! -name '.written-by-*' -exec md5sum {} + 2>/dev/null | sed 's/^\([0-9a-f]*\)  \(.*\)/contents	\2	\1/'
}

# write DIRECTORY WRITER
write() { [ ! -d "$1" ] || field "mounts $1" writable "$(touch "$1/.written-by-$2" 2>/dev/null && echo yes || echo no)"; }
writers() { [ ! -d "$1" ] || field writers "$1" "$(find "$1/" -maxdepth 3 -name '.written-by-*' 2>/dev/null | sed "s|^$1/*||; s/\.written-by-//" | sort)"; }

# name NAME PORT: prints the service that responds under a name.
name() {
  response=$(timeout 20 nc -w 3 "$1" "$2" 2>&1 </dev/null)
  case $response in *'bad address'*) response=unresolved ;; '' | *' '*) response='no response' ;; esac
  field names "$1" "$response"
}
neighbor() { [ "$(probe dial tcp 127.0.0.1 "$2")" != "$1" ] || field loopback "$1" responds; }
hosts_entry() { field hosts "$1" "$(awk -v name="$1" '{for (i = 2; i <= NF; i++) if ($i == name) print $1}' /etc/hosts | sort)"; }
resolver() { field resolver "$1" "$(sed -n "s/^$1 //p" /etc/resolv.conf | tr ' ' '\n' | sort)"; }
address() { field addresses "$1" "$(ip addr | grep -qF " $1/" && echo assigned || echo absent)"; }
interface() { field interfaces "$1" "$(ip link show "$1" >/dev/null 2>&1 && echo present || echo absent)"; }
default_route() { field network defaultRoute "$(ip route | grep -q ^default && echo yes || echo no)"; }
commands() { field process otherCommands "$(probe ask commands | sort)"; }

# identity DIRECTORY
identity() { field identity hostname "$(hostname)"; field identity user "$(id -u)"; field identity files "$(ls "$1")"; }
# own_name NAME PORT
own_name() {
  field ownName responds "$(timeout 20 nc -w 3 "$1" "$2" 2>&1 </dev/null)"
  own=$(nslookup -type=a "$1." | awk '/^Name/ {getline; print $2}')
  field ownName binds "$(httpd -p "${own:-unresolved}:7899" -h /tmp >/dev/null 2>&1 </dev/null && echo yes || echo no)"
}
