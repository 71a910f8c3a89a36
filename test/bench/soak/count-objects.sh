#!/usr/bin/env bash
# Runs in a host's namespaces, and prints its kernel objects, containerd's objects and its files as "NUMBER NAME" lines.
# The numbers of lines with the same name add up.
#   count-objects.sh STATE_DIRECTORY
set -euo pipefail
# npm puts node_modules/.bin first, which has an unrelated program named nft.
PATH=/usr/sbin:/sbin:$PATH

count() { local lines; lines=$("${@:2}" | wc -l); echo "$lines $1"; } # count NAME COMMAND...

network_objects() { # network_objects NAMESPACE_FILE
  local enter=(nsenter "--net=$1")
  count 'kernel: links' "${enter[@]}" ip -o link
  count 'kernel: addresses' "${enter[@]}" ip -o address
  count 'kernel: routes' "${enter[@]}" ip -o route show table all
  count 'kernel: routing rules' "${enter[@]}" ip -o rule
  count 'kernel: neighbors' "${enter[@]}" ip -o neighbor show nud all
  count 'kernel: forwarding entries' "${enter[@]}" bridge fdb
  # sample.ts counts the rules and elements.
  "${enter[@]}" nft --json list ruleset
}

network_objects /proc/self/ns/net
for namespace in /run/netns/*; do network_objects "$namespace"; done
count 'kernel: network namespaces' ls /run/netns
count 'kernel: mounts' cat /proc/self/mountinfo

containerd=(ctr --address /run/shoal/containerd.sock --namespace shoal)
for kind in containers tasks leases content; do count "containerd: $kind" "${containerd[@]}" "$kind" ls --quiet; done
snapshots() { "${containerd[@]}" snapshots ls | tail -n +2; }
count 'containerd: snapshots' snapshots

# du counts each file once, so a directory excludes the paths that precede it.
usage() { # usage LABEL PATH...
  local path existing=()
  for path in "${@:2}"; do [ ! -e "$path" ] || existing+=("$path"); done
  du --one-file-system --summarize --block-size=1 "${existing[@]}" | sed -E "s|\t(.*)| $1 bytes: \1|"
  du --one-file-system --summarize --inodes "${existing[@]}" | sed -E "s|\t(.*)| $1 inodes: \1|"
}
cd "$1"
usage disk containers/task-logs containers containerd containerd.log containerd.log.1 volumes tasks manager/raft manager/audit .
usage tmpfs /run/shoal/containerd/shims /run
