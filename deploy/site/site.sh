# The network of `local-cluster up --site`. deploy/README.md describes its zones and addresses.
# local-cluster sources this file for a cluster that has a site. The functions in the first part replace those of the flat network.
# The site has no link to the machine's own network.

site_dir=$dir/site
router=$switch
branch=shoal-$name-branch
site_machines='router branch resolver server neighbor'
public_prefix=203.0.113
resolver_address=10.0.0.2

host_address() { echo "10.0.$(zone_number "$(host_zone "$1")").$(host_number "$1")"; }

advertised_address() {
  if [ "$(host_zone "$1")" = nat ]; then echo "$public_prefix.$(host_number "$1")"; else host_address "$1"; fi
}

host_switch() { zone_router "$(host_zone "$1")"; }

wire_host() { attach "$1" "$(host_zone "$1")" "$(host_number "$1")"; }

make_switch() {
  [ ! -e "$site_dir/complete" ] || return 0
  need_tools dnsmasq busybox cc nft
  remove_site # Left by an interrupted run.
  create_routers
  create_slow_link
  translate_addresses
  start_servers
  touch "$site_dir/complete"
}

need_tools() {
  local tool
  for tool in "$@"; do
    command -v "$tool" >/dev/null || die "the site needs $tool: on Debian, install dnsmasq-base, busybox-static, gcc, iptables and nftables"
  done
}

host_zone() {
  if [ -s "$site_dir/$1.zone" ]; then cat "$site_dir/$1.zone"; return; fi
  case $1 in h2) echo rack ;; h3) echo nat ;; h4) echo slow ;; *) echo lan ;; esac
}

set_zone() { # set_zone HOST=ZONE
  local h=${1%%=*} zone=${1#*=}
  [[ $h =~ ^h[1-9][0-9]?$ && $zone =~ ^(lan|rack|nat|slow|outbound|outbound2)$ ]] ||
    die "invalid --zone '$1': expected HOST=ZONE with the zone lan, rack, nat, slow, outbound or outbound2"
  [ ! -e "/run/netns/$(host_ns "$h")" ] || [ "$(host_zone "$h")" = "$zone" ] || die "stop host $h before you change its zone"
  echo "$zone" >"$site_dir/$h.zone"
}

zone_number() { case $1 in services) echo 0 ;; lan) echo 1 ;; rack) echo 2 ;; nat) echo 3 ;; slow) echo 4 ;; outbound) echo 5 ;; outbound2) echo 6 ;; esac; }
zone_router() { if [ "$1" = slow ]; then echo "$branch"; else echo "$router"; fi; }
has_ipv6() { [[ $1 =~ ^(services|lan|rack)$ ]]; }
machine_ns() { if [ "$1" = router ]; then echo "$router"; else host_ns "$1"; fi; }
is_site_machine() { [[ " $site_machines " = *" $1 "* ]]; }
# System tools come first, because an npm package installs another program named nft.
in_machine() { PATH=/usr/sbin:/sbin:$PATH nsenter --net="/run/netns/$(machine_ns "$1")" "${@:2}"; }

# Creates the network namespace of a host or another machine, and connects it to a zone.
attach() { # attach MACHINE ZONE NUMBER
  local ns z; ns=$(host_ns "$1") z=$(zone_number "$2")
  [ ! -e "/run/netns/$ns" ] || return 0
  ip netns add "$ns"
  # A new namespace inherits this setting from the machine.
  in_machine "$1" sysctl -qw net.ipv4.ip_forward=0
  ip -n "$(zone_router "$2")" -batch - <<END
link add $1 type veth peer name eth0 netns $ns
link set $1 master $2 up
END
  ip -n "$ns" -batch - <<END
link set lo up
address add 10.0.$z.$3/24 dev eth0
link set eth0 up
route add default via 10.0.$z.254
END
  ! has_ipv6 "$2" || ip -n "$ns" -batch - <<END
address add fd00:5:0:$z::$3/64 dev eth0 nodad
route add ::/0 via fd00:5:0:$z::254
END
}

create_routers() {
  local machine zone z
  for machine in router branch; do
    ip netns add "$(machine_ns $machine)"
    in_machine $machine ip link set lo up
    # Traffic within a zone is switched, so the router's rules must not see it.
    in_machine $machine sysctl -qew net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0 \
      net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0
  done
  for zone in services lan rack nat slow outbound outbound2; do
    z=$(zone_number $zone)
    {
      # Without an address of its own, a bridge changes its MAC address when a host stops.
      echo "link add $zone address 02:00:0a:00:0$z:fe up type bridge"
      echo "address add 10.0.$z.254/24 dev $zone"
      ! has_ipv6 $zone || echo "address add fd00:5:0:$z::254/64 dev $zone"
    } | ip -n "$(zone_router $zone)" -batch -
  done
}

# The link is between two routers, so no host has an interface that shows its MTU.
create_slow_link() {
  cc -O2 -Wall -Wextra -o "$site_dir/delay-link" "$here/site/delay-link.c"
  in_machine router "$site_dir/delay-link" wan far 40
  ip -n "$router" -batch - <<END
link set far netns $branch name wan
link set wan mtu 1280 up
address add 10.0.255.1/30 dev wan
route add 10.0.4.0/24 via 10.0.255.2
END
  ip -n "$branch" -batch - <<END
link set wan mtu 1280 up
address add 10.0.255.2/30 dev wan
route add default via 10.0.255.1
END
  set_loss 1
}

# Sets the share of packets that the slow link drops in each direction.
set_loss() { # set_loss PERCENT
  local machine rule=''
  case $1 in 0) ;; 100) rule=drop ;; *) rule="numgen random mod 100 < $1 drop" ;; esac
  for machine in router branch; do
    in_machine $machine nft -f - <<END
table netdev loss
delete table netdev loss
table netdev loss {
  chain in {
    type filter hook ingress device wan priority 0
    $rule
  }
}
END
  done
}

# Private addresses are not routed, and a host cannot reach its own public address (no hairpin NAT).
translate_addresses() {
  in_machine router nft -f - <<END
table ip site {
  chain pre {
    type nat hook prerouting priority dstnat
    ip daddr $public_prefix.0/24 dnat ip prefix to 10.0.3.0/24
  }
  chain post {
    type nat hook postrouting priority srcnat
    iifname "nat" snat ip prefix to $public_prefix.0/24
    iifname "outbound" snat to 198.51.100.1
    iifname "outbound2" snat to 198.51.100.2
  }
  chain transit {
    type filter hook forward priority filter
    ct state established,related accept
    ip saddr . ip daddr { $(seq 253 | sed 's/.*/10.0.3.& . 10.0.3.&,/' | xargs) } drop
    oifname "nat" ct status dnat accept
    oifname { "nat", "outbound", "outbound2" } drop
  }
}
END
}

start_servers() {
  local machine
  attach resolver services "${resolver_address##*.}"
  attach server rack 200
  attach neighbor lan 200
  printf 'nameserver %s\nsearch site.test\n' "$resolver_address" >"$site_dir/resolv.conf"
  start_resolver resolver --host-record="resolver.site.test,$resolver_address" \
    --host-record=server.site.test,10.0.2.200 --host-record=neighbor.site.test,10.0.1.200
  for machine in resolver server neighbor; do start_web_server $machine; done
}

start_resolver() { # start_resolver MACHINE FLAG...
  in_machine "$1" dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --pid-file= --user=root \
    --log-facility="$site_dir/resolver.log" "${@:2}" </dev/null >/dev/null
}

start_web_server() { # start_web_server MACHINE
  mkdir -p "$site_dir/www/$1"
  echo "$1" >"$site_dir/www/$1/index.html"
  in_machine "$1" busybox httpd -h "$site_dir/www/$1" </dev/null >/dev/null 2>&1
}

exec_in_machine() { # exec_in_machine MACHINE COMMAND...
  PATH=/usr/sbin:/sbin:$PATH exec nsenter --net="/run/netns/$(machine_ns "$1")" unshare --mount \
    sh -c '{ [ ! -e /etc/resolv.conf ] || mount --bind "$0" /etc/resolv.conf; } && exec "$@"' "$site_dir/resolv.conf" "${@:2}"
}

remove_site() {
  local machine ns
  for machine in $site_machines; do
    ns=$(machine_ns "$machine")
    [ -e "/run/netns/$ns" ] || continue
    ip netns pids "$ns" | xargs -r kill -9 2>/dev/null || true
    ip netns del "$ns"
  done
}
