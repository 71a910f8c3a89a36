#!/bin/bash
# Installs, upgrades, removes and purges the Debian package while a container serves requests, and checks an HTTPS route.
# Requires shoal.deb, checks.sh and web.tar (built by deploy/images/build.sh) in the same directory.
. ./checks.sh
answers() { curl -sf -m 10 http://10.0.2.15:8081/; }
process() { docker inspect -f '{{.State.Pid}}' own; }
runs() { kill -0 "$pid" && answers; }
apt_do() { DEBIAN_FRONTEND=noninteractive apt-get -y -q -o APT::Sandbox::User=root "$@"; }
started_again() { [ "$(systemctl show -p MainPID --value shoald)" != "$1" ]; }
routed() { curl -sSfk -m 30 --resolve shop.example.com:443:10.0.2.15 https://shop.example.com/; }
# Restarts shoald, and fails if a request to the route fails meanwhile.
routed_through_restart() {
  local proxies; proxies=$(pgrep -x haproxy)
  { systemctl restart shoald && soon docker node ls && sleep 5; } &
  while kill -0 $! 2>/dev/null; do routed >/dev/null && sleep 0.5 || return; done
  wait $! && same "$proxies" "$(pgrep -x haproxy)"
}
# The VM has no package mirror, so this rebuilds haproxy.deb from the installed files before it purges them.
uninstall_haproxy() {
  mkdir -p haproxy/DEBIAN
  dpkg -L haproxy | tar --no-recursion --dereference --ignore-failed-read -cf - -T - 2>/dev/null | tar -C haproxy -xf -
  dpkg -s haproxy | sed '/^Status:/d; /^Conffiles:/d; /^ \/etc/d' >haproxy/DEBIAN/control
  for file in /var/lib/dpkg/info/haproxy.{conffiles,p*}; do cp "$file" "haproxy/DEBIAN/${file##*.}"; done
  dpkg-deb -Znone --build haproxy haproxy.deb && dpkg --purge haproxy
}
# Lists everything that a purge should have removed.
traces() {
  pgrep -af 'shoal|containerd' | grep -v "vm/in/script"
  findmnt -rno TARGET | grep -E '/(run|lib)/shoal'
  ip -o link | grep -E 'shoal|sw-'
  ip -o address show dev lo | grep -vE ' (127.0.0.1/8|::1/128) '
  ip netns list
  nft list tables | grep -E 'swi|shoal'
  nft list ruleset | grep -E 'shoal|sw-'
  ls -d /var/lib/shoal /run/shoal /etc/shoal /run/docker.sock /etc/systemd/system/*/shoald.service /etc/tmpfiles.d/shoal.conf 2>/dev/null
}

machine
check 'the host has no haproxy' uninstall_haproxy
check 'the package is installed' apt_do install ./shoal.deb ./haproxy.deb
check "Debian's haproxy service is stopped and disabled" same 'inactive disabled' "$(echo $(systemctl is-active haproxy; systemctl is-enabled haproxy))"
check 'the service runs' systemctl status --no-pager shoald
check 'and starts at boot' systemctl is-enabled shoald
check 'the API answers' soon docker version
# On Debian 12, the Docker client is packaged with dockerd, which keeps /run/docker.sock for itself.
command -v dockerd >/dev/null || check 'also where Docker has it' env -u DOCKER_HOST docker version
check 'an image is loaded' docker load -qi web.tar
check 'docker run' same 'in out' "$(echo in | docker run --rm -i shoal-web:1 sh -c 'read -r word; echo "$word out"')"
check 'a filter of the host drops what it does not know' iptables -P FORWARD DROP
check 'a container serves' docker run -d --name own --restart always -p 8081:80 shoal-web:1
check 'and answers' soon answers
pid=$(process)

daemon=$(systemctl show -p MainPID --value shoald)
check 'an update' apt_do install --reinstall ./shoal.deb
check 'starts the daemon again' soon started_again "$daemon"
check 'the container runs on' runs
check 'and is known to the new daemon' soon same "$pid" "$(soon docker version >/dev/null; process)"

check 'the package is removed' apt_do remove shoal
check 'the daemon has ended' sh -c '! systemctl is-active shoald'
check 'the container runs on without it' runs
check 'the package comes back' apt_do install ./shoal.deb
check 'the API answers' soon docker version
check 'the container is still the same' same "$pid" "$(process)"
check 'another one starts' docker run --rm shoal-web:1 true

# Without KVM, a busy VM can delay heartbeats by several seconds.
check 'a cluster is created' docker swarm init --advertise-addr 10.0.2.15 --dispatcher-heartbeat 30s
check 'a service has an HTTPS route' docker service create -qd --name shop --label shoal.http.host=shop.example.com --label shoal.http.port=80 shoal-web:1
check 'the route responds' soon routed
check 'no request fails during a restart of shoald' routed_through_restart
check "Debian's haproxy service can run next to the route" systemctl start haproxy
check 'the route still responds' routed

check 'the package is purged' apt_do purge shoal
check 'the container has ended' sh -c "! kill -0 $pid"
check "Debian's haproxy service keeps running" systemctl is-active haproxy
check 'nothing is left' same '' "$(traces)"
finish
