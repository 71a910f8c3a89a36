#!/bin/sh
# Links /run/docker.sock, where Docker clients and many stack files expect the daemon, to shoald's socket, and creates the
# group "docker". The path is left to Docker while its service is enabled or running, and to any other daemon that uses it.
#   docker-socket.sh [ROOT]   ROOT: a directory to use instead of / (for tests; no group is created)
set -eu
root=${1:-}
link=$root/run/docker.sock target=shoal/shoal.sock rule=$root/etc/tmpfiles.d/shoal.conf
if [ -z "$root" ] && ! getent group docker >/dev/null; then groupadd --system docker; fi

# Without systemd there is no way to see whether an installed Docker starts at boot, so assume that it does.
docker_is_enabled() {
  command -v dockerd >/dev/null || return 1
  command -v systemctl >/dev/null || return 0
  for unit in docker.socket docker.service; do
    if systemctl is-enabled --quiet "$unit" 2>/dev/null || systemctl is-active --quiet "$unit" 2>/dev/null; then return 0; fi
  done
  return 1
}

# systemd does not delete the socket file when it stops docker.socket.
is_stale_socket() {
  [ -S "$link" ] && [ ! -L "$link" ] || return 1
  # curl would report a denial by its AppArmor profile in the same way as a refused connection.
  perl -MIO::Socket::UNIX -e 'exit !(!IO::Socket::UNIX->new(Peer => shift, Timeout => 5) && $!{ECONNREFUSED})' "$link" 2>/dev/null
}

if docker_is_enabled; then
  rm -f "$rule"
  [ "$(readlink "$link")" != "$target" ] || rm -f "$link"
  echo "Docker is enabled on this host and keeps /run/docker.sock. To reach Shoal, use: docker -H unix:///run/shoal/shoal.sock"
  exit 0
fi
if is_stale_socket; then rm -f "$link"; fi
if [ ! -e "$link" ] && [ ! -L "$link" ]; then ln -s "$target" "$link"; fi
if [ "$(readlink "$link")" != "$target" ]; then
  rm -f "$rule"
  echo "Another daemon uses /run/docker.sock. To reach Shoal, use: docker -H unix:///run/shoal/shoal.sock"
  exit 0
fi
# /run is empty after a boot. A rule of type L creates the link only if the path does not exist.
if [ -d "$root/etc/tmpfiles.d" ] && [ ! -e "$rule" ]; then echo "L /run/docker.sock - - - - $target" >"$rule"; fi
