# The `disk` and `power-cut` commands of local-cluster, which sources this file.

disk_image() { echo "$(host_dir "$1")/disk.img"; }

# Without noauto_da_alloc, ext4 writes a file's data when the file is renamed over another, which hides missing syncs.
mount_disk() { mount -o loop,noauto_da_alloc,noinit_itable "$(disk_image "$1")" "$(host_dir "$1")/state"; }

# Puts the state directory of a new host on its own ext4 file system, with no blocks reserved for root.
create_disk() { # create_disk HOST MEBIBYTES
  local state image
  [[ $1 =~ ^h([1-9]|[1-9][0-9])$ ]] || die "disk needs --host, one of h1 to h99"
  [[ $2 =~ ^[1-9][0-9]{1,5}$ ]] || die "disk needs --size, from 10 to 999999 MiB"
  state=$(host_dir "$1")/state image=$(disk_image "$1")
  ! mountpoint -q "$state" || return 0
  [ -z "$(ls -A "$state" 2>/dev/null)" ] || die "host $1 already has state: run disk before up or add"
  mkdir -p "$state"
  if [ ! -e "$image" ]; then
    truncate -s "$2M" "$image"
    mkfs.ext4 -q -m 0 -b 4096 -I 256 -i 16384 "$image" || { rm -f "$image"; die "cannot create a file system in $image"; }
  fi
  mount_disk "$1"
}

# Stops a host and discards everything that had not reached its disk, including the page cache.
cut_power() { # cut_power HOST
  local state image
  state=$(host_dir "$1")/state image=$(disk_image "$1")
  # The ioctl below shuts down whichever file system contains the directory, so make sure that it is the host's own.
  [ -f "$image" ] && losetup -j "$image" -n -O NAME | grep -qxF "$(findmnt -n -o SOURCE -M "$state")" ||
    die "host $1 has no disk of its own: run disk before up or add"
  alive "$1" || return 0
  freeze_host "$1" FROZEN
  # EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. It must precede the kill, because unmounting an overlay syncs the disk.
  perl -e 'open(my $dir, "<", $ARGV[0]) or die "$!\n"; my $flags = pack("I", 2); ioctl($dir, 0x8004587d, $flags) or die "$!\n"' "$state" ||
    { freeze_host "$1" THAWED; die "cannot shut down the disk of host $1"; }
  kill -9 "$(init_pid "$1")"
  freeze_host "$1" THAWED
  end_host "$1" KILL
  umount -l "$state"
  # The mount namespaces of other hosts can keep the old mount alive, and mounting the same file again would reuse it.
  cp --sparse=always "$image" "$image.next"
  mv "$image.next" "$image"
  mount_disk "$1"
}
