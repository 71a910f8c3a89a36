#!/usr/bin/env bash
# image-spread.sh [HOSTS] [MB]
# Loads an image with four data layers on one host and runs it on all hosts. Prints the elapsed time and the bytes that
# each host sent and received. Requires root. Creates a local cluster and removes it afterwards.
set -euo pipefail
cd "$(dirname "$0")/../.."
hosts=${1:-10} megabytes=${2:-200} name=spread
work=$(mktemp -d)
trap 'rm -rf "$work"; deploy/local-cluster down --name $name >/dev/null' EXIT
deploy/local-cluster up --hosts "$hosts" --managers 1 --name $name >/dev/null
on() { docker -H "unix://${SHOAL_LOCAL_STATE:-/var/lib/shoal-local}/$name/$1/shoal.sock" "${@:2}"; }
# Bytes received and sent by each host.
traffic() {
  local host
  for host in $(seq -f 'h%g' "$hosts"); do
    deploy/local-cluster exec --name $name --host "$host" -- sed -n 's/eth0: *//p' /proc/net/dev | awk -v h="$host" '{print h, $1, $9}'
  done
}
# Nothing listens on this port, so the image's registry is unreachable.
image=127.0.0.1:9/spread:1
mkdir -p "$work/root/bin" "$work/archive"
. "$(dirname "$0")/../../deploy/program-path.sh"
cp "$(command -v busybox)" "$work/root/bin/busybox"; ln -s busybox "$work/root/bin/sleep"
tar -C "$work/root" -cf "$work/archive/0.tar" .
for layer in 1 2 3 4; do
  head -c $((megabytes * 250000)) /dev/urandom >"$work/data$layer"
  tar -C "$work" -cf "$work/archive/$layer.tar" "data$layer"
done
diffs=$(cd "$work/archive" && sha256sum ./*.tar | sed 's/\(.\{64\}\).*/"sha256:\1"/' | paste -sd,)
cat >"$work/archive/config.json" <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"Cmd": ["sleep", "600"]},
 "rootfs": {"type": "layers", "diff_ids": [$diffs]}}
END
cat >"$work/archive/manifest.json" <<END
[{"Config": "config.json", "RepoTags": ["$image"], "Layers": ["0.tar", "1.tar", "2.tar", "3.tar", "4.tar"]}]
END
tar -C "$work/archive" -c . | on h1 load -q >/dev/null
traffic >"$work/before"
start=$(date +%s%N)
on h1 service create -d --name spread --mode global $image >/dev/null
until [ "$(on h1 service ls --format '{{.Replicas}}')" = "$hosts/$hosts" ]; do sleep 0.5; done
echo "$megabytes MB on $hosts hosts after $((($(date +%s%N) - start) / 1000000)) ms"
traffic | paste -d' ' "$work/before" - | awk '{printf "%s got %d MB, sent %d MB\n", $1, ($5 - $2) / 1e6, ($6 - $3) / 1e6}'
