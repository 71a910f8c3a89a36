# Functions that build stand-ins for official images. `begin` creates the file system $root in the directory $work, and `finish`
# packs it into an archive for `docker load` in the directory $out.
. "$(dirname "${BASH_SOURCE[0]}")/../support/cache.sh"

begin() { # begin USER ID
  root=$work/root
  rm -rf "$root"
  copy_busybox "$root"
  install -d "$root"/{etc,root,usr/bin,usr/local/bin}
  install -d -m 1777 "$root/tmp"
  ln -s /bin/env "$root/usr/bin/env"
  printf 'root:x:0:0::/root:/bin/sh\n%s:x:%s:%s::/tmp:/bin/sh\n' "$1" "$2" "$2" >"$root/etc/passwd"
  printf 'root:x:0:\n%s:x:%s:\n' "$1" "$2" >"$root/etc/group"
}
finish() { # finish TAG CONFIG [VARIABLES]: CONFIG and VARIABLES are parts of the image's JSON
  tar -C "$root" --numeric-owner -cf "$work/layer.tar" .
  cat >"$work/config.json" <<END
{"architecture":"$(dpkg --print-architecture)","os":"linux","config":{"Env":["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin"${3:+,$3}],$2},
"rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum "$work/layer.tar" | cut -d' ' -f1)"]}}
END
  echo "[{\"Config\":\"config.json\",\"RepoTags\":[\"$1\"],\"Layers\":[\"layer.tar\"]}]" >"$work/manifest.json"
  tar -C "$work" -cf "$out/${1%:*}.tar" manifest.json config.json layer.tar
}
server() { printf '"ExposedPorts":{"%s/tcp":{}},"Volumes":{"%s":{}},"Entrypoint":["docker-entrypoint.sh"],"Cmd":["%s"]' "$@"; }
