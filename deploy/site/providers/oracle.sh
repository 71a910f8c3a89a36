# Oracle Cloud with its Ubuntu image and the default security list. The real resolver is the metadata server, whose address no test may use.
has_nat=yes
resolver_address=169.254.160.53
default_rules='tcp dport 22 accept
icmp type destination-unreachable icmp code frag-needed accept
ip saddr 10.0.0.0/16 icmp type destination-unreachable accept'

private_address() { echo "10.0.0.$(($(host_number "$1") + 1))"; }

connect_server() {
  connect cloud "$1" "$1" ens3 9000 "$(private_address "$1")/24" 10.0.0.1 default
  in_machine "$1" ip route add 169.254.0.0/16 dev ens3
}

# The image has further exceptions in InstanceServices, for iSCSI, DHCP, NTP and metadata.
image_rules() {
  cat <<END
*filter
:InstanceServices - [0:0]
-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p icmp -j ACCEPT
-A INPUT -i lo -j ACCEPT
-A INPUT -p tcp -m state --state NEW --dport 22 -j ACCEPT
-A INPUT -j REJECT --reject-with icmp-host-prohibited
-A FORWARD -j REJECT --reject-with icmp-host-prohibited
-A OUTPUT -d 169.254.0.0/16 -j InstanceServices
-A InstanceServices -d $resolver_address -p udp --dport 53 -j ACCEPT
-A InstanceServices -d $resolver_address -p tcp --dport 53 -j ACCEPT
-A InstanceServices -d 169.254.0.0/16 -p tcp -j REJECT --reject-with tcp-reset
-A InstanceServices -d 169.254.0.0/16 -p udp -j REJECT --reject-with icmp-port-unreachable
COMMIT
END
}
