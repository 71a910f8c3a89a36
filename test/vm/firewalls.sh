#!/bin/bash
# Tests a cluster host behind common firewalls: ufw, firewalld and an nftables configuration file. A second host and a
# client run in network namespaces outside the firewall.
# Requires checks.sh and web.tar (built by deploy/images/build.sh) in the same directory.
. ./checks.sh
here=10.88.0.254 # The VM's address on the switch of the local cluster that contains the second host.
other=10.88.0.1
client=10.88.0.77
remote() { docker -H unix:///var/lib/shoal-local/fw/h1/shoal.sock "$@"; }

make_client() {
  ip netns add client && ip link add eth0 netns client type veth peer name client netns shoal-fw-sw &&
    ip -n shoal-fw-sw link set client master br0 up && ip -n client addr add $client/24 dev eth0 &&
    ip -n client link set eth0 up && ip -n client link set lo up || return
  mkdir -p /root/www && echo outside >/root/www/index.html
  ip netns exec client busybox httpd -p 9000 -h /root/www
}
outside() { ip netns exec client "$@"; }
# Succeeds once tasks on both hosts have responded. Fails if any request fails, such as by a timeout on an unreachable task.
both() { # both [outside] ADDRESS
  local in='' answers; [ "$1" != outside ] || { in=$1; shift; }
  for _ in $(seq 30); do
    answers="$answers$($in curl -sf -m 5 "http://$1:8080/cgi-bin/index.cgi")" || return
    [[ $answers == *' on vm'* && $answers == *' on h1'* ]] && return
  done
  echo "$answers"; return 1
}
task() { docker ps -qf label=com.docker.swarm.service.name=web; }
# Checks that a container can reach an external server and resolve NAME through the embedded DNS server.
reaches() { # reaches CONTAINER NAME
  docker exec "$1" sh -c "timeout 10 wget -qO- http://$client:9000/ && nslookup $2 127.0.0.11"
}
# Checks the networking features that involve only one host.
containers_work() { # containers_work WHEN
  check "$1: docker run -p answers a client" soon outside curl -sf -m 10 http://$here:8081/
  check "$1: and this host" curl -sf -m 10 http://127.0.0.1:8081/
  check "$1: a container gets out, and has names" soon reaches own own
  check "$1: so does a task of a service" soon reaches "$(task)" web
}
cluster_works() { # cluster_works WHEN
  check "$1: a service answers a client, from both hosts" soon both outside $here
  check "$1: also on the other host" soon both outside $other
  check "$1: and this host" soon both $here
}
doctor() { /opt/shoal/deploy/shoal doctor; }
says() { # says TEXT COMMAND...: succeeds if the command's output contains TEXT, regardless of its exit code
  local text=$1 output; shift
  output=$("$@" 2>&1); grep -qF -- "$text" <<<"$output" || { echo "$output"; return 1; }
}
silent() { ! says "$@" >/dev/null; }
# Runs a command and checks that no client request is refused or times out in the meantime.
served_through() {
  : >/tmp/unanswered
  (while :; do outside curl -s -m 30 -o /dev/null -w '%{errormsg}' http://$here:8081/ >/tmp/answer || cat /tmp/answer >>/tmp/unanswered; sleep 0.1; done) &
  local asking=$!
  "$@"; local code=$?
  sleep 5
  kill $asking; wait $asking 2>/dev/null
  [ $code = 0 ] && same '' "$(cat /tmp/unanswered)"
}

machine
cp /opt/shoal/deploy/systemd/shoald.service /etc/systemd/system/
check 'shoald starts' systemctl enable --now shoald
check 'the API answers' soon docker version
check 'another host starts' /opt/shoal/deploy/local-cluster add --name fw --host h1
check 'a client is outside' make_client
check 'a cluster begins' docker swarm init --advertise-addr $here --dispatcher-heartbeat 30s
check 'the other host joins' remote swarm join --advertise-addr $other --token "$(docker swarm join-token -q worker)" $here:2377
check 'an image is loaded' docker load -qi web.tar
check 'a network' docker network create -d overlay back
check 'a service starts on both' docker service create -q --name web --network back --replicas 2 --replicas-max-per-node 1 \
  --env 'NODE={{.Node.Hostname}}' --publish 8080:80 shoal-web:1
check 'a network of this host' docker network create own
check 'a container starts' docker run -d --name own --network own -p 8081:80 shoal-web:1
containers_work 'no firewall'
cluster_works 'no firewall'

check 'ufw starts' sh -c 'ufw allow 22/tcp && ufw --force enable'
containers_work 'ufw'
check 'ufw: the doctor says which port is closed' soon says 'open UDP port 4789' doctor
check 'ufw: ports of the cluster are opened' sh -c "ufw allow from 10.88.0.0/24 to any port 2377,7946,7947 proto tcp && ufw allow from 10.88.0.0/24 to any port 4789 proto udp"
cluster_works 'ufw'
check 'ufw: clients are served through a reload' served_through ufw reload
cluster_works 'ufw reloaded'
check 'ufw stops' ufw --force disable

check 'firewalld starts' systemctl start firewalld
containers_work 'firewalld'
check 'firewalld: ports of the cluster are opened' firewall-cmd --permanent --add-port=2377/tcp --add-port=7946-7947/tcp --add-port=4789/udp
check 'firewalld: clients are served through a reload' served_through firewall-cmd --reload
containers_work 'firewalld reloaded'
cluster_works 'firewalld reloaded'
check 'firewalld: clients are served through a restart' served_through systemctl restart firewalld
containers_work 'firewalld restarted'
check 'docker info warns of nothing' silent WARNING docker info
check 'firewalld stops' systemctl stop firewalld

cat >/etc/nftables.conf <<'TEXT'
flush ruleset
table inet filter {
  chain input {
    type filter hook input priority filter; policy drop;
    ct state established,related accept
    iif "lo" accept
    tcp dport { 22, 2377, 7946, 7947 } accept
    udp dport 4789 accept
  }
  chain forward { type filter hook forward priority filter; policy drop; }
}
TEXT
check 'nftables starts' systemctl start nftables
check 'nftables: docker info says what it drops' soon says 'table inet filter drops' docker info
check 'nftables: the doctor does, too' says 'table inet filter drops' doctor
docker info --format '{{range .Warnings}}{{println .}}{{end}}' | grep -o 'nft insert rule [^;]* accept' >/root/remedy
check 'nftables: the remedy is carried out' sh -ex /root/remedy
containers_work 'nftables'
cluster_works 'nftables'
finish
