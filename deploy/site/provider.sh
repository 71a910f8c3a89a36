# The network of `local-cluster add --provider NAME`. providers/README.md describes it.
# local-cluster sources this file after site.sh, and the functions in the first part replace those of the ordinary site.

site_machines='router cloud server neighbor'
cloud=shoal-$name-cloud

# A profile sets these variables, and defines private_address HOST and connect_server HOST. It can also define image_rules.
has_nat=''        # Whether the public address is translated to the private one.
default_rules=''  # The nftables rules of the provider's firewall for inbound traffic. If there are none, it accepts everything.
resolver_address=''
image_rules() { :; }
. "$here/site/providers/$(cat "$site_dir/provider").sh"

advertised_address() { echo "$public_prefix.$(host_number "$1")"; }
host_address() { if [ -n "$has_nat" ]; then private_address "$1"; else advertised_address "$1"; fi; }
host_switch() { echo "$cloud"; }
set_zone() { die "a provider has no zones"; }
set_loss() { die "a provider has no slow link"; }

wire_host() {
  local public private rules=$site_dir/$1.rules
  [ ! -e "/run/netns/$(host_ns "$1")" ] || return 0
  create_machine "$1" 0
  connect_server "$1"
  if [ -n "$has_nat" ]; then
    public=$(advertised_address "$1") private=$(private_address "$1")
    in_machine cloud nft "add element ip cloud inbound { $public : $private }; add element ip cloud outbound { $private : $public }"
  fi
  # Like netfilter-persistent, load the saved rules at each boot.
  [ -e "$rules" ] || image_rules >"$rules"
  [ ! -s "$rules" ] || in_machine "$1" iptables-restore <"$rules"
}

make_switch() {
  [ ! -e "$site_dir/complete" ] || return 0
  need_tools dnsmasq busybox nft iptables-restore
  remove_site # Left by an interrupted run.
  create_machine router 1
  create_machine cloud 1
  create_machine server 0
  create_machine neighbor 0
  connect router server server eth0 1500 192.0.2.200/32 192.0.2.254 default
  connect router neighbor neighbor eth0 1500 198.51.100.200/32 198.51.100.254 default
  connect router cloud cloud wan 1500 192.0.2.129/32 192.0.2.254 default
  ip -n "$router" route add "$public_prefix.0/24" via 192.0.2.129
  ip -n "$cloud" -batch - <<END
address add $resolver_address/32 dev lo
route add unreachable 10.0.0.0/8
route add unreachable 172.16.0.0/12
route add unreachable 169.254.0.0/16
END
  create_firewall
  printf 'nameserver %s\n' "$resolver_address" >"$site_dir/resolv.conf"
  start_resolver cloud --host-record=server.site.test,192.0.2.200
  start_web_server server
  touch "$site_dir/complete"
}

create_machine() { # create_machine MACHINE IS_ROUTER
  ip netns add "$(machine_ns "$1")"
  in_machine "$1" ip link set lo up
  # A provider drops packets with a source address that does not belong to the server's interface.
  in_machine "$1" sysctl -qw "net.ipv4.ip_forward=$2" "net.ipv4.conf.all.rp_filter=$2"
}

# Gives a machine an interface. The router answers ARP requests for the rest of the subnet, so its firewall sees all traffic.
connect() { # connect ROUTER PORT MACHINE INTERFACE MTU ADDRESS/PREFIX GATEWAY [DESTINATION]
  local outer inner; outer=$(machine_ns "$1") inner=$(machine_ns "$3")
  # The kernel deletes the links of a stopped host in the background.
  ip -n "$outer" link del "$2" 2>/dev/null || true
  ip -n "$outer" -batch - <<END
link add $2 mtu $5 type veth peer name $4 mtu $5 netns $inner
link set $2 up
address add $7/32 dev $2
route add ${6%/*} dev $2
END
  in_machine "$1" sysctl -qw "net.ipv4.conf.$2.proxy_arp=1" "net.ipv4.neigh.$2.proxy_delay=0"
  ip -n "$inner" -batch - <<END
address add $6 dev $4
link set $4 up
${8:+route add $7 dev $4}
${8:+route add $8 via $7}
END
}

# Traffic between public addresses leaves through the link `wan` and returns, so it has that link's MTU and a public source.
create_firewall() {
  in_machine cloud nft -f - <<END
table ip cloud {
  map inbound { type ipv4_addr : ipv4_addr; }
  map outbound { type ipv4_addr : ipv4_addr; }
  chain pre {
    type nat hook prerouting priority dstnat
    iifname "wan" dnat to ip daddr map @inbound
  }
  chain post {
    type nat hook postrouting priority srcnat
    oifname "wan" snat to ip saddr map @outbound
  }
  chain rules {
    ${default_rules:-accept}
  }
  chain transit {
    type filter hook forward priority filter; policy drop
    ct state established,related accept
    oifname "wan" accept
    jump rules
  }
}
END
}
