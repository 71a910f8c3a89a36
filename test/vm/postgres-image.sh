#!/usr/bin/env bash
# postgres-image.sh DISK OUT.tar
# Builds the image shoal-postgres:1 in `docker save` format from the PostgreSQL on the disk that build.sh creates. Like the
# official image, it initializes /var/lib/postgresql/data if that is empty, and fails if the directory has other files.
set -euo pipefail
[ "${1:-}" = --unshared ] || exec unshare --mount "$0" --unshared "$@"
disk=$2 out=$3
[ ! "$out" -nt "$0" ] || [ ! "$out" -nt "$disk" ] || exit 0
work=$(mktemp -d)
guest=$work/guest rootfs=$work/rootfs
trap 'umount -q "$guest"; rm -rf "$work"' EXIT
mkdir -p "$guest" "$rootfs"/{bin,etc,tmp,var/lib/postgresql/data}
mount -o loop,ro,noload "$disk" "$guest"

version=$(ls "$guest/usr/lib/postgresql")
files=("/usr/lib/postgresql/$version"/{bin/{postgres,initdb},lib/{plpgsql,dict_snowball}.so})
mapfile -t libraries < <(for file in "${files[@]}"; do chroot "$guest" /lib64/ld-linux-x86-64.so.2 --list "$file" 2>/dev/null || true; done | grep -o '/[^ ]*' | sort -u)
for file in "${files[@]}" "${libraries[@]}" /bin/busybox; do
  install -D "$guest$(chroot "$guest" readlink -f "$file")" "$rootfs$file"
done
(cd "$guest" && cp -r --parents "usr/share/postgresql/$version" usr/share/postgresql/*.sample "$rootfs" 2>/dev/null) || [ -d "$rootfs/usr/share/postgresql/$version" ]
install -D "$guest/usr/share/zoneinfo/Etc/UTC" "$rootfs/usr/share/zoneinfo/UTC"
for applet in sh chown chmod su df cp ls cat sync; do ln -s busybox "$rootfs/bin/$applet"; done
printf 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n' >"$rootfs/etc/passwd"
printf 'root:x:0:\npostgres:x:999:\n' >"$rootfs/etc/group"
chmod 1777 "$rootfs/tmp"
cat >"$rootfs/bin/start" <<TEXT
#!/bin/sh -e
export PGDATA=/var/lib/postgresql/data
bin=/usr/lib/postgresql/$version/bin
chown postgres:postgres \$PGDATA
chmod 700 \$PGDATA
if [ ! -s \$PGDATA/PG_VERSION ]; then
  TZ=UTC su postgres -c "\$bin/initdb --auth=trust --no-locale"
  echo 'host all all all trust' >>\$PGDATA/pg_hba.conf
  sync
fi
exec su postgres -c "exec \$bin/postgres -c listen_addresses=* -c unix_socket_directories=/tmp -c jit=off"
TEXT
chmod 755 "$rootfs/bin/start"

tar -C "$rootfs" --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 -cf "$work/layer.tar" .
cat >"$work/config.json" <<JSON
{"architecture":"amd64","os":"linux","config":{"Env":["PATH=/bin"],"Cmd":["start"],"StopSignal":"SIGINT"},"rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum "$work/layer.tar" | cut -d' ' -f1)"]}}
JSON
echo '[{"Config":"config.json","RepoTags":["shoal-postgres:1"],"Layers":["layer.tar"]}]' >"$work/manifest.json"
tar -C "$work" -cf "$out.new" manifest.json config.json layer.tar
mv "$out.new" "$out"
