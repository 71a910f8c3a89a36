# Google Compute Engine in the default network. The real resolver is the metadata server, whose address no test may use.
has_nat=yes
resolver_address=169.254.160.53
default_rules='ip saddr 10.128.0.0/9 accept
tcp dport { 22, 3389 } accept
ip protocol icmp accept'

private_address() { echo "10.128.0.$(($(host_number "$1") + 1))"; }

connect_server() { connect cloud "$1" "$1" ens4 1460 "$(private_address "$1")/32" 10.128.0.1 default; }
