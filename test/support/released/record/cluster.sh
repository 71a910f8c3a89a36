#!/usr/bin/env bash
# cluster.sh COMMIT: fills a two-host cluster of a release, and stores its directories in COMMIT-cluster.tar.zst.
set -euo pipefail
here=test/support/released commit=$1
name=rec${commit:0:4} image=shoal-web:1
cluster=/var/lib/shoal-local/$name
root=$cluster/checkout/.cache/versions/$commit work=$cluster/work kept=$cluster/work/kept
client=("$root/deploy/shoal" -H "unix://$cluster/h1/shoal.sock")
. $here/record/objects.sh

# Reports whether the release is the given one or a later one.
since() { git merge-base --is-ancestor "$1" "$commit"; }
local_cluster() { deploy/local-cluster "$1" --name "$name" "${@:2}"; }
shoal() { "${client[@]}" "$@"; }
api() { curl -fsS --unix-socket "$cluster/h1/shoal.sock" "http://shoal$1"; }
start_on_h1() { local_cluster exec --host h1 -- sh -c '"$@" </dev/null >&2 & echo $! >/run/started.pid' sh "$@"; }
await() {
  for _ in {1..300}; do "$@" && return || sleep 0.5; done
  echo "timed out: $*" >&2
  return 1
}
log_digest() { cat "$cluster"/h1/state/manager/raft/wal-* | sha256sum; }
has_short_log() { ! compgen -G "$cluster/h1/state/manager/raft/wal-*-000000000000000[12]" >/dev/null; }

trap 'jobs -pr | xargs -r kill -9; local_cluster down' EXIT
mkdir -p "$kept" "$work/git" "${root%/*}"
# Container records contain the release's path, so the release runs from a copy.
cp -a ".cache/versions/$commit" "$root"
ln -s "$PWD/node_modules" "$cluster/checkout"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=git -addext subjectAltName=IP:127.0.0.1 \
  -keyout "$work/git/tls.key" -out "$work/git/tls.crt" 2>/dev/null
SSL_CERT_FILE=$work/git/tls.crt local_cluster up --hosts 2 --managers 1 --root "$root"
export DOCKER_HOST=unix://$cluster/h1/shoal.sock
start_on_h1 node "$PWD/$here/record/servers.ts" "$work"
sh deploy/images/build.sh "$work/image.tar" $image
for host in h1 h2; do docker -H "unix://$cluster/$host/shoal.sock" load -qi "$work/image.tar"; done
docker swarm update --dispatcher-heartbeat 1m

if since b03e9246; then
  create_schedule
  cp "$work/scheduled.backup" "$work/s3-key-id" "$kept"
  create_access
fi
! since 6edf94598 || follow_git
create_services
! since b03e9246 || create_containers
! since b03e9246 || create_jobs
! since 2ad154a9 || create_routes
! since 2ad154a9 || create_cluster_volume
! since b0dae96c || create_dns

pause_update
create_stacks
! since b03e9246 || update_stacks
! since 16ae15a1 || move_volumes
! since 16ae15a1 || create_slow_stacks

# The objects above are in a snapshot, and the changes below are only in the log. Autolock takes that snapshot and
# deletes the earlier log, which keeps the fixture small.
docker swarm update --autolock=true >/dev/null
await has_short_log
docker swarm update --autolock=false
await test -e "$cluster/h1/state/manager/raft/kek"
docker node update --label-add zone=b h2
update_services
! since 16ae15a1 || begin_transfers
! since b03e9246 || await reports task-pending cat "$work/alerts.jsonl"

for host in h1 h2; do
  local_cluster exec --host $host -- node "$PWD/$here/record/containers.ts" "$kept/$host-containers"
done
! since b03e9246 || local_cluster exec --host h1 -- cp -r /run/shoal/plugin-volumes "$kept"

# Writes the report and the backup, and freezes the manager. Fails if the store has changed in the meantime.
report() {
  local before
  before=$(log_digest)
  rm -f "$kept/cluster.backup"
  shoal cluster backup "$kept/cluster.backup" || return
  node $here/record/report.ts "$cluster"/h{1,2}/shoal.sock >"$kept/report.json" || return
  local_cluster freeze --host h1
  [ "$(log_digest)" = "$before" ] || { local_cluster thaw --host h1; return 1; }
}
await report
! since b03e9246 || cp "$work/alerts.jsonl" "$kept"
for host in h1 h2; do local_cluster kill --host $host; done

# The archive omits containerd's directory with the images, links to binaries, and files that only reserve space.
for host in h1 h2; do
  tar -C "$cluster/$host/state" -c --exclude=./{containerd,containerd.log,reserve,image} --exclude='./*/bin' \
    --exclude='spare-*.tmp' --warning=no-file-ignored . | tar -x --one-top-level="$kept/$host"
done
# Only the newest snapshot is ever read.
find "$kept/h1/manager/raft" -name 'snap-*' | sort | head -n -1 | xargs -r rm
if grep -rlF -e "$PWD" -e "$(realpath .cache/versions)" "$kept"; then
  echo 'these files contain a path of this machine' >&2
  exit 1
fi
tar -C "$kept" --sort=name -c . | zstd -19 -fqo "$here/$commit-cluster.tar.zst"
