#!/usr/bin/env bash
# Unpacks two versions of dockerd and a current crun below /var/cache/shoal. Nothing is installed or started.
#   dockerd/dockerd      from this machine's Debian release, for the tests of `shoal migrate`
#   dockerd-28/dockerd   from Debian unstable, the reference of the differential tests
#   crun/bin/crun        from conda-forge; left out without micromamba, and the tests that need it are skipped
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"

unpack_dockerd() { # unpack_dockerd DIRECTORY RELEASE PACKAGE...
  bash "$here/unpack-packages.sh" "$@"
  # The package's link is relative, and tini is installed on the machine.
  [ ! -L "$1/usr/bin/docker-init" ] || ln -sf "$(command -v tini-static)" "$1/usr/bin/docker-init"
  cat >"$1/dockerd" <<END
#!/bin/sh
root=\$(dirname "\$(readlink -f "\$0")")
export PATH="\$root/usr/sbin:\$root/usr/bin:\$PATH"
$(cd "$1" && find . -name 'libdevmapper.so.*' -printf 'export LD_LIBRARY_PATH="$root/%h"\n' -quit)
exec dockerd "\$@"
END
  chmod 755 "$1/dockerd"
}
fetch_stable() { unpack_dockerd "$1" "$(. /etc/os-release && echo "${VERSION_CODENAME:-bookworm}")" docker.io libdevmapper1.02.1; }
fetch_reference() { unpack_dockerd "$1" sid docker.io; }
dockerd_works() { "$1/dockerd" --version; }

# The binary finds its libraries by an absolute path, so the environment is created in its final place.
fetch_crun() {
  rm -rf "$cache/crun-env"
  conda_packages "$cache/crun-env" crun=1.27
  mkdir "$1/bin"
  ln -s "$cache/crun-env/bin/crun" "$1/bin/crun"
}
crun_works() { "$1/bin/crun" --version; }

cached dockerd fetch_stable dockerd_works
cached dockerd-28 fetch_reference dockerd_works
if has_conda; then cached crun fetch_crun crun_works; fi
