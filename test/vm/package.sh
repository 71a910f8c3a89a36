#!/bin/bash
# Installs, upgrades, removes and purges the Debian package while a container serves requests.
# Requires shoal.deb, checks.sh and web.tar (built by deploy/images/build.sh) in the same directory.
. ./checks.sh
answers() { curl -sf -m 10 http://10.0.2.15:8081/; }
process() { docker inspect -f '{{.State.Pid}}' own; }
runs() { kill -0 "$pid" && answers; }
apt_do() { DEBIAN_FRONTEND=noninteractive apt-get -y -q -o APT::Sandbox::User=root "$@"; }
started_again() { [ "$(systemctl show -p MainPID --value shoald)" != "$1" ]; }
# Lists everything that a purge should have removed.
traces() {
  pgrep -af 'shoal|containerd' | grep -v "vm/in/script"
  findmnt -rno TARGET | grep -E '/(run|lib)/shoal'
  ip -o link | grep -E 'shoal|sw-'
  ip netns list
  nft list tables | grep -E 'swi|shoal'
  nft list ruleset | grep -E 'shoal|sw-'
  ls -d /var/lib/shoal /run/shoal /etc/shoal /run/docker.sock /etc/systemd/system/*/shoald.service /etc/tmpfiles.d/shoal.conf 2>/dev/null
}

machine
check 'the package is installed' apt_do install ./shoal.deb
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

check 'the package is purged' apt_do purge shoal
check 'the container has ended' sh -c "! kill -0 $pid"
check 'nothing is left' same '' "$(traces)"
finish
