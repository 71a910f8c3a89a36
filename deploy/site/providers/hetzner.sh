# Hetzner Cloud, with a private network. Both addresses are /32, and the gateway is outside of them.
resolver_address=192.0.2.53

private_address() { echo "10.0.0.$(($(host_number "$1") + 1))"; }

connect_server() {
  connect cloud "$1" "$1" eth0 1500 "$(advertised_address "$1")/32" 172.31.1.1 default
  connect cloud "$1-private" "$1" enp7s0 1450 "$(private_address "$1")/32" 10.0.0.1 10.0.0.0/16
}
