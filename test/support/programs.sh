#!/usr/bin/env bash
# Unpacks the servers and tools that the tests start into the cache, and adds them to the tests' PATH. They come from Debian 12
# on every machine, so that the tests do not depend on the machine's release. Prints nothing if they already exist.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"
unpack() { bash "$here/unpack-packages.sh" --runnable "$1" bookworm "${@:2}"; }

fetch_programs() {
  unpack "$1" dnsmasq-base docker-registry e2fsprogs fuse3 haproxy musl musl-dev musl-tools nats-server protobuf-compiler \
    python3.11-minimal libpython3.11-stdlib python3-{aiosmtpd,attr,public,typing-extensions} rclone redis-{server,tools} wrk
  # musl's compiler wrapper and its specs file have absolute paths.
  sed -i -E "s#/usr/(lib|include)/[a-z0-9_]+-linux-musl#$1&#g" "$(readlink -f "$1/usr/bin/musl-gcc")" "$1"/usr/lib/*-linux-musl/musl-gcc.specs
}
programs_work() { "$1/usr/bin/redis-server" --version && "$1/usr/bin/python3.11" -I -c 'import aiosmtpd.smtp, ssl'; }

fetch_postgres() {
  unpack "$1" postgresql-15 postgresql-client-15 tzdata
  # The compiler of queries needs LLVM, which is not unpacked.
  rm -f "$1"/usr/lib/postgresql/*/lib/llvmjit*
}
postgres_works() { "$1/usr/lib/postgresql/15/bin/postgres" --version; }

# Ubuntu's package installs a snap, and Debian's depends on a desktop's services. The headless shell has no windows, so it
# needs less CPU time than the complete browser.
fetch_chromium() {
  unpack "$1" chromium-headless-shell chromium-common fonts-dejavu-core
  echo "<fontconfig><dir>$1/usr/share/fonts</dir><cachedir prefix=\"xdg\">fontconfig</cachedir></fontconfig>" >"$1/fonts.conf"
  printf '#!/bin/sh\nFONTCONFIG_FILE="%s" exec "%s" "$@"\n' "$1/fonts.conf" "$1/usr/lib/chromium/chromium-headless-shell" >"$1/chromium"
  chmod 755 "$1/chromium"
}
chromium_works() { "$1/chromium" --version; }

cached programs fetch_programs programs_work
cached postgres fetch_postgres postgres_works
cached chromium fetch_chromium chromium_works
for program in bin/{docker-registry,fusermount,fusermount3,musl-gcc,protoc,rclone,redis-cli,redis-server,wrk} \
  sbin/{dnsmasq,e2fsck,mkfs.ext4,nats-server}; do
  provide "$cache/programs/usr/$program"
done
provide "$cache/postgres/usr/lib/postgresql/15/bin/psql"
provide "$cache/chromium/chromium"
