#!/usr/bin/env bash
# backups.sh COMMIT: starts a release on one host, and stores its backups of a volume and the targets of its schedules.
set -euo pipefail
commit=$1
out=$PWD/test/support/released/$commit root=$PWD/.cache/versions/$commit work=$(mktemp -d)
export RESTIC_CACHE_DIR=$work/cache
PATH=/var/cache/shoal/restic/bookworm/usr/bin:$PATH
trap 'deploy/local-cluster down --name record; rm -rf "$work"' EXIT
deploy/local-cluster up --name record --hosts 1 --managers 1 --root "$root"
eval "$(deploy/local-cluster env --name record)"
shoal() { "$root/deploy/shoal" -H "$DOCKER_HOST" "$@"; }

printf 'level = 3' | docker config create settings -

docker volume create --label app=db data
cc -o "$work/edit" test/support/file-edits.c
cc -o "$work/tree" test/support/random-tree.c
files=$(docker volume inspect -f '{{.Mountpoint}}' data)
(
  cd "$files"
  long=private/$(printf 'n%.0s' {1..150})
  mkdir -m 2710 private
  echo rows >"$long"
  chown 70:3000000 "$long"
  chmod 4750 "$long"
  ln "$long" second-name
  ln -s "$long" link
  mkfifo fifo
  echo text >$'\xff'
  truncate -s 64K sparse
  "$work/edit" set sparse 'user.100%25' 00ff
  "$work/edit" set sparse security.capability 0100000200040000000000000000000000000000
  "$work/edit" set sparse system.posix_acl_access 0200000001000600ffffffff020004000700000004000400ffffffff10000400ffffffff20000000ffffffff
  chown 999:998 .
  find . -exec touch -hd @1700000000 {} +
)
"$work/tree" describe "$files" >"$(dirname "$out")/volume.txt"
shoal volume backup data "$out-volume.tar.gz"

if [[ $(shoal backup schedule --help) == *--volume* ]]; then
  printf %s "$SHOAL_PASSPHRASE" | docker secret create backup-key -
  shoal backup schedule '0 0 1 1 *' --to "$work" --passphrase-secret backup-key --volume data
  shoal backup now
  cp "$work"/shoal-volume-*.backup "$out-volume.backup"
fi

# Whole targets of a schedule, with everything that the version can store.
mkdir -p "$work"/{targets/directory,project}
targets=("$work/targets/directory") flags=()
help=$(shoal backup schedule --help)
[[ $help != *--volume* ]] || flags=(--volume data)
if [[ $help == *restic* ]]; then
  cp -r test/support/fixtures/restic "$work/targets"
  targets+=("restic:$work/targets/restic")
fi
if [[ $(shoal backup restore --help 2>&1) == *--images-only* ]]; then
  echo "$commit" >"$work/version"
  tar -C "$work" -c version | docker import - app:1
  # The host does not see the project, so its file is shipped. The file is too large for the Raft log.
  deploy/local-cluster exec --name record --host h1 -- mount -t tmpfs none "$work/project"
  seq 35000 >"$work/project/numbers"
  echo '{"services":{"web":{"image":"app:1","volumes":["./numbers:/numbers:ro"],"deploy":{"replicas":0}}}}' >"$work/project/compose.yaml"
  shoal stack deploy -c "$work/project/compose.yaml" app
fi
printf passphrase | docker secret create target-key -
for target in "${targets[@]}"; do
  shoal backup schedule '0 0 1 1 *' --to "$target" --passphrase-secret target-key "${flags[@]}"
  shoal backup now
done
tar -C "$work/targets" -czf "$out-targets.tar.gz" .
