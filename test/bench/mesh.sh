#!/usr/bin/env bash
# mesh.sh [MEGABYTES] [ROUNDS]
# Measures the TCP throughput between two hosts through the mesh, and through the same tunnel configured by hand: a WireGuard
# device whose address is the cluster's data path address. Both clusters run the same service, and the rounds alternate.
set -euo pipefail
cd "$(dirname "$0")/../.."
megabytes=${1:-50} rounds=${2:-5}
work=$(mktemp -d)
cluster() { deploy/local-cluster "$2" --name "$1" "${@:3}"; }
on() { cluster "$1" exec --host "$2" -- "${@:3}"; }
engine() { (eval "$(cluster "$1" env --host "$2")" && docker "${@:3}"); }
trap 'cluster b-mesh down; cluster b-hand down; rm -rf "$work"' EXIT

create_manual_cluster() {
  local i addresses=() keys=()
  for i in 1 2; do
    addresses[i]=$(cluster b-hand add --host h$i | cut -d' ' -f2)
    keys[i]=$(wg genkey)
  done
  # Each wireguard-go gets its own session, like the mesh's. Linux would otherwise schedule both ends and curl as one group.
  for i in 1 2; do
    on b-hand h$i sh -ec "ip link add wg0 type wireguard 2>/dev/null || setsid -w wireguard-go wg0 >/dev/null 2>&1
      cat | wg set wg0 private-key /dev/stdin listen-port 51820 peer $(wg pubkey <<<"${keys[3 - i]}") \
        endpoint ${addresses[3 - i]}:51820 allowed-ips 192.0.2.$((3 - i))
      ip address add 192.0.2.$i/24 dev wg0
      ip link set wg0 mtu 1420 up" <<<"${keys[i]}"
  done
  engine b-hand h1 swarm init --advertise-addr "${addresses[1]}" --data-path-addr 192.0.2.1
  engine b-hand h2 swarm join --advertise-addr "${addresses[2]}" --data-path-addr 192.0.2.2 \
    --token "$(engine b-hand h1 swarm join-token -q worker)" "${addresses[1]}:2377"
}

# Downloads from the task on h2 through the published port of h1, and prints the megabits per second.
measure() {
  on "$1" h1 curl -sf --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors -o /dev/null -w '%{speed_download}\n' 127.0.0.1:8080/large |
    awk '{ printf "%.0f\n", $1 * 8 / 1e6 }'
}
median() { sort -n "$1" | sed -n "$(((rounds + 1) / 2))p"; }

sh deploy/images/build.sh "$work/web.tar" shoal-web:1
cluster b-mesh up --hosts 2 --managers 1 --mesh >/dev/null
create_manual_cluster >/dev/null
for name in b-mesh b-hand; do
  engine $name h2 load -qi "$work/web.tar" >/dev/null
  engine $name h1 service create -qd --no-resolve-image --constraint node.hostname==h2 -p 8080:80 shoal-web:1 \
    sh -c "truncate -s ${megabytes}M /www/large && exec serve" >/dev/null
done
for name in b-mesh b-hand; do measure $name >/dev/null; done
for _ in $(seq "$rounds"); do
  for name in b-mesh b-hand; do measure $name >>"$work/$name"; done
done
echo "mesh:    $(median "$work/b-mesh") Mbit/s (median of $(xargs <"$work/b-mesh"))"
echo "by hand: $(median "$work/b-hand") Mbit/s (median of $(xargs <"$work/b-hand"))"
awk "BEGIN { printf \"ratio:   %.2f\n\", $(median "$work/b-mesh") / $(median "$work/b-hand") }"
