# The sizes of the hosts of local-cluster, which sources this file. A size limits a host's containers together. Its daemons
# stay outside that limit.

check_size() { # check_size MIB[:CPUS]
  [[ $1 =~ ^[1-9][0-9]{1,6}(:([1-9][0-9]{0,2}(\.[0-9]{1,2})?|0\.([1-9][0-9]?|0[1-9])))?$ ]] ||
    die "invalid size '$1': expected the memory in MiB and optionally the number of CPUs, such as 700 or 700:0.5"
}

# Limits the cgroup of a host's containers. They get no swap, so that the limit is exact.
apply_size() { # apply_size HOST MIB[:CPUS]
  local mib cpus bytes quota='' path=$group/$1/ctr parent swap
  IFS=: read -r mib cpus <<<"$2"
  bytes=$((mib << 20))
  [ -z "$cpus" ] || quota=$(awk -v cpus="$cpus" 'BEGIN {printf "%.0f", cpus * 100000}')
  if [ -f "$cg/cgroup.controllers" ]; then
    mkdir -p "$cg/$path"
    for parent in . "$group" "$group/$1"; do echo '+memory +cpu' >"$cg/$parent/cgroup.subtree_control"; done
    echo "${quota:-max}" >"$cg/$path/cpu.max"
    [ ! -e "$cg/$path/memory.swap.max" ] || echo 0 >"$cg/$path/memory.swap.max"
    echo "$bytes" >"$cg/$path/memory.max"
  else
    mkdir -p "$cg/memory/$path" "$cg/cpu/$path"
    echo "${quota:--1}" >"$cg/cpu/$path/cpu.cfs_quota_us" || die "a container on $1 has a CPU limit above $cpus"
    # The limit of memory and swap must never be below the limit of memory.
    swap=$cg/memory/$path/memory.memsw.limit_in_bytes
    [ ! -e "$swap" ] || echo -1 >"$swap"
    echo "$bytes" >"$cg/memory/$path/memory.limit_in_bytes" || die "the containers on $1 use more than $mib MiB"
    [ ! -e "$swap" ] || echo "$bytes" >"$swap"
  fi
}

# Gives a host a size, and stores it for the host's later starts. A size that the kernel rejects is not stored.
resize_host() { # resize_host HOST MIB[:CPUS]
  apply_size "$1" "$2"
  echo "$2" >"$(host_dir "$1")/size"
}
