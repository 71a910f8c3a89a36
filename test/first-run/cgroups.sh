# Gives a run its own cgroup in every hierarchy. That cgroup is the root of the run's cgroup namespace, so the names of the
# run's cgroups cannot collide with those of other clusters.

# Prints the mount point and type of each hierarchy.
hierarchies() { awk '$3 ~ /^cgroup2?$/ && $2 ~ "^/sys/fs/cgroup" && !seen[$2]++ {print $2, $3}' /proc/mounts; }

# Creates the cgroup NAME in a hierarchy and prints its directory. With cgroup v1, it is a child of this process's cgroup, whose
# limits continue to apply. With cgroup v2, it is a child of the root, because a cgroup with processes cannot delegate controllers.
create_cgroup() { # create_cgroup MOUNT_POINT TYPE NAME
  local parent=$1 file
  if [ "$2" = cgroup ]; then
    parent+=$(awk -F: -v name="${1##*/}" '$2 == name || $2 == "name=" name {print $3}' /proc/self/cgroup)
    [ -d "$parent" ] || parent=$1
  fi
  mkdir "$parent/$3" || return
  # A cpuset of cgroup v1 accepts no processes until it has CPUs and memory nodes.
  for file in cpuset.cpus cpuset.mems; do
    [ "$2" != cgroup ] || [ ! -e "$parent/$file" ] || cat "$parent/$file" >"$parent/$3/$file"
  done
  echo "$parent/$3"
}

# Removes the cgroup NAME and its descendants from all hierarchies. The caller has killed the run's PID namespace.
remove_cgroups() { # remove_cgroups NAME
  local found
  for _ in $(seq 300); do
    mapfile -t found < <(find /sys/fs/cgroup -type d -name "$1" -prune 2>/dev/null)
    [ ${#found[@]} -gt 0 ] || return 0
    # With cgroup v1, a frozen process cannot exit until it is thawed.
    find "${found[@]}" -name freezer.state -exec sh -c 'echo THAWED >"$1"' sh {} \; 2>/dev/null || true
    find "${found[@]}" -depth -type d -delete 2>/dev/null || sleep 0.1
  done
  echo "first-run: cannot remove the cgroups ${found[*]}, because they still contain processes" >&2
}
