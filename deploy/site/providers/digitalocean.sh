# DigitalOcean, with its default VPC. The public interface also has a private anchor address, which other servers cannot reach.
resolver_address=192.0.2.53

private_address() { echo "10.116.0.$(($(host_number "$1") + 1))"; }

connect_server() {
  connect cloud "$1" "$1" eth0 1500 "$(advertised_address "$1")/24" "$public_prefix.254" default
  in_machine "$1" ip address add "10.10.0.$(($(host_number "$1") + 4))/16" dev eth0
  connect cloud "$1-private" "$1" eth1 1500 "$(private_address "$1")/20" 10.116.0.1
}
