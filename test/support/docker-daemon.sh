#!/usr/bin/env bash
# Unpacks two versions of dockerd and a current crun below /var/cache/shoal. Nothing is installed or started.
#   dockerd/dockerd      from Debian 12, for the tests of `shoal migrate`
#   dockerd-28/dockerd   from Debian unstable, version 28.5 or later, the reference of the differential tests
#   crun/bin/crun        from conda-forge; left out without micromamba, and the tests that need it are skipped
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

unpack_dockerd() { # unpack_dockerd DIRECTORY RELEASE PACKAGE...
  bash "$here/unpack-packages.sh" --runnable "$@"
  # The package's link is relative, and tini is installed on the machine.
  [ ! -L "$1/usr/bin/docker-init" ] || ln -sf "$(command -v tini-static)" "$1/usr/bin/docker-init"
  cat >"$1/dockerd" <<END
#!/bin/sh
root=\$(dirname "\$(readlink -f "\$0")")
export PATH="\$root/usr/sbin:\$root/usr/bin:\$PATH"
exec dockerd "\$@"
END
  chmod 755 "$1/dockerd"
}
fetch_stable() { unpack_dockerd "$1" bookworm docker.io; }
fetch_reference() { unpack_dockerd "$1" sid docker.io; }
dockerd_works() { "$1/dockerd" --version; }

fetch_crun() {
  conda_packages "$1/env" crun=1.27
  mkdir "$1/bin"
  ln -s ../env/bin/crun "$1/bin/crun"
}
crun_works() { "$1/bin/crun" --version; }

cached dockerd fetch_stable dockerd_works
cached dockerd-28 fetch_reference dockerd_works
if has_conda; then cached crun fetch_crun crun_works; fi
