# Starts and stops VMs with persistent disks. Sourced by guests.sh and servers.sh, which define `run GUEST SCRIPT` and set:
#   $image   Directory of build.sh's files      $dir      Directory with one subdirectory for each guest
#   $name    Name of this set of guests         $prefix   First letter of the guests' names
#   $switch  Network namespace with the bridge br0

# With fixed addresses (norandmaps), QEMU reuses its translations of shared libraries, and short commands run three times faster.
kernel_options='console=ttyS0 quiet no_timer_check mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps tsc=reliable'

in_switch() { nsenter --net="/run/netns/$switch" "$@"; }
guests() { find "$dir" -mindepth 1 -maxdepth 1 -type d -name "$prefix[1-9]" -printf '%f\n' 2>/dev/null | sort; }
known() { [[ ${1:-} =~ ^$prefix[1-9]$ && -d $dir/$1 ]] || die "guest '${1:-}' not found (guests: $(guests | xargs))"; }
# Checks the command line as well, because the PID may have been reused.
is_running() { [ -s "$dir/$1/pid" ] && grep -qsaF "$dir/$1/pid" "/proc/$(cat "$dir/$1/pid")/cmdline"; }

# Runs FUNCTION for all guests concurrently, and fails if any call fails.
each() { # each FUNCTION GUEST...
  local guest pid pids=() code=0
  for guest in "${@:2}"; do known "$guest"; done
  for guest in "${@:2}"; do "$1" "$guest" & pids+=($!); done
  for pid in "${pids[@]}"; do wait "$pid" || code=1; done
  return $code
}

wait_for() { # wait_for GUEST SCRIPT
  local deadline=$((SECONDS + 900))
  until run "$1" "$2" >/dev/null 2>&1; do
    is_running "$1" && [ $SECONDS -lt $deadline ] || die "$1 is not responding. Its console: $(tail -n 30 "$dir/$1/console")"
    sleep 0.5
  done
}

# Creates the guest's system disk, and a tap device with the guest's name.
create_guest() { # create_guest GUEST [BASE_DISK]
  mkdir "$dir/$1"
  qemu-img create -q -f qcow2 -F raw -b "${2:-$image/disk}" "$dir/$1/root"
  in_switch ip tuntap add "$1" mode tap
  in_switch ip link set "$1" master br0 up
}

# Starts QEMU unless the guest is running.
start_guest() { # start_guest GUEST QEMU_ARGUMENT...
  local guest=$dir/$1 accel=(-accel tcg,tb-size=512)
  ! is_running "$1" || return 0
  [ "${VM_KVM:-}" = no ] || accel=(-accel kvm "${accel[@]}")
  in_switch nice -n "$((${VM_NICE:-0} - $(nice)))" qemu-system-x86_64 -name "shoal-$name-$1" -nodefaults -display none -daemonize -pidfile "$guest/pid" \
    -M q35,sata=off,smbus=off "${accel[@]}" -cpu Westmere -smp 1 -m "${VM_MEMORY:-1536M}" \
    -drive "file=$guest/root,format=qcow2,if=none,id=root,cache.no-flush=on" -device virtio-blk-pci,drive=root \
    "${@:2}" -device virtio-rng-pci -serial "file:$guest/console" </dev/null
  # With autogroup scheduling, a nice value only applies within a session.
  [ -z "${VM_NICE:-}" ] || [ ! -e /proc/self/autogroup ] || echo "$VM_NICE" >"/proc/$(cat "$guest/pid")/autogroup"
}

cut_power() {
  ! is_running "$1" || kill -9 "$(cat "$dir/$1/pid")"
  # The disks stay locked until the last thread has exited.
  while [ -s "$dir/$1/pid" ] && [ "$(ls "/proc/$(cat "$dir/$1/pid")/task" 2>/dev/null | wc -l)" -gt 1 ]; do sleep 0.05; done
  rm -f "$dir/$1/pid"
}
