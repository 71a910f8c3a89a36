# Amazon EC2 in the default VPC, with a security group that allows only SSH. The hosts alternate between three availability zones.
has_nat=yes
resolver_address=172.31.0.2
default_rules='tcp dport 22 accept'

subnet_of() { echo "172.31.$((($(host_index "$1") - 1) % 3 * 16))"; }
private_address() { echo "$(subnet_of "$1").$(($(host_number "$1") + 3))"; }

connect_server() { connect cloud "$1" "$1" ens5 9001 "$(private_address "$1")/20" "$(subnet_of "$1").1" default; }
