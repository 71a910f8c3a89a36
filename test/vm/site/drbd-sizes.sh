#!/bin/bash
# Runs in a guest that holds a copy, and so has a handler that permits a resync.
# Checks how the kernel resizes a pair of DRBD devices, which test/sim/replication/drbd.ts models.
set -euo pipefail
cd "$(mktemp -d)"
declare -A data metadata

clean_up() {
  for minor in 1 2; do drbdsetup down "sizes$minor" || true; done
  losetup --detach "${data[@]}" "${metadata[@]}"
  rm -r "$PWD"
}
fail() { echo "$1: $(cat /proc/drbd; dmesg | tail)"; exit 1; }
wait_for() { for _ in {1..120}; do if eval "$1"; then return; fi; sleep 0.5; done; fail "timed out waiting for $1"; }
is() { drbdsetup events2 --now --statistics "sizes$1" | grep -E " $2( |\$)" >/dev/null; }
has_mib() { is "$1" "size:$(($2 * 1024))"; }
extend() { truncate -s "$2M" "data$1"; losetup --set-capacity "${data[$1]}"; }
attach() {
  drbdmeta "$1" v08 "${metadata[$1]}" flex-external apply-al
  drbdsetup attach "$1" "${data[$1]}" "${metadata[$1]}" flexible --size="$2M"
}
ends() { echo "ipv4:127.0.0.1:780$1 ipv4:127.0.0.1:780$((3 - $1))"; }
connect() { for minor; do drbdsetup connect "sizes$minor" $(ends "$minor") --protocol=C --connect-int=1; done; }
disconnect() { for minor; do drbdsetup disconnect $(ends "$minor") --force; done; }
resize() { drbdsetup resize "$1" --size="$2M" "${@:3}"; }

trap clean_up EXIT
for minor in 1 2; do
  truncate -s 16M "data$minor" "metadata$minor"
  data[$minor]=$(losetup --find --show "data$minor") metadata[$minor]=$(losetup --find --show "metadata$minor")
  drbdmeta --force "$minor" v08 "${metadata[$minor]}" flex-external create-md >/dev/null 2>&1
  drbdsetup new-resource "sizes$minor"
  drbdsetup new-minor "sizes$minor" "$minor" 0
  attach "$minor" 16
done
connect 1 2
wait_for 'is 1 replication:Established'
drbdsetup new-current-uuid 1 --clear-bitmap
drbdsetup primary 1

disconnect 1 2
extend 1 64
resize 1 32
has_mib 1 16 || fail 'the device grew without its peer'
resize 1 32 --assume-peer-has-space
has_mib 1 32 || fail 'the device did not grow alone'

connect 1 2
wait_for 'is 1 connection:StandAlone'
has_mib 1 32 && dmesg | grep "peer's disk size is too small" >/dev/null || fail 'the smaller peer was not refused'
resize 1 48 2>/dev/null && fail 'the size of the refused peer was forgotten'
resize 1 48 --assume-peer-has-space
has_mib 1 48 || fail 'the device did not grow after it had refused its peer'

dd if=/dev/urandom of=/dev/drbd1 bs=1M seek=40 count=1 oflag=direct status=none
disconnect 2
extend 2 64
resize 2 48 --assume-peer-has-space --assume-clean 2>/dev/null && fail '--assume-clean was accepted without a peer'
resize 2 48 --assume-peer-has-space
drbdsetup pause-sync 2
connect 1 2
wait_for 'is 1 replication:PausedSyncS'
resize 1 64 --assume-peer-has-space 2>/dev/null && fail 'the device was resized during a resync'
drbdsetup resume-sync 2
wait_for 'is 1 peer-disk:UpToDate'
cmp data1 data2

resize 1 16
wait_for 'has_mib 1 16 && has_mib 2 16'
echo 'a smaller peer and a resize during a resync are refused, and a smaller size truncates'
