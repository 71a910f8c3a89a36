#!/usr/bin/env bash
# Unpacks the Docker clients that the tests use below /var/cache/shoal/docker-clients. Nothing is installed.
#   current/   from conda-forge. Without micromamba, from Debian unstable, in any version. The file `skipped` then lists what is not tested.
#   oldest/    the oldest supported clients: the CLI of Debian 12, and buildx and compose of Debian 13.
# Each has bin/docker, plugins/docker-buildx and plugins/docker-compose.
set -euo pipefail
here=$(dirname "$0")
. "$here/cache.sh"
cli=29.5.2 buildx=0.34.1 compose=5.5.1

from_debian() { # from_debian DIRECTORY CLI_RELEASE CLI_PACKAGE PLUGIN_RELEASE
  bash "$here/unpack-packages.sh" --runnable "$1/cli" "$2" "$3"
  bash "$here/unpack-packages.sh" --runnable "$1/tools" "$4" docker-buildx docker-compose
  mkdir "$1/bin" "$1/plugins"
  mv "$1/cli/usr/bin/docker" "$1/bin"
  mv "$1"/tools/usr/libexec/docker/cli-plugins/{docker-buildx,docker-compose} "$1/plugins"
  rm -rf "$1"/cli/usr/{bin,sbin}
}

from_conda() { # from_conda DIRECTORY
  conda_packages "$1/env" "docker-cli=$cli" "docker-buildx=$buildx" "docker-compose=$compose"
  mkdir "$1/bin" "$1/plugins"
  cp -L "$1/env/bin/docker" "$1/bin"
  cp -L "$1/env/bin/docker-compose" "$1/plugins"
  cp -L "$1/env/bin/docker-buildx" "$1/buildx"
  rm -rf "$1/env"
  # This build reports version 0.0.0, which compose rejects. The wrapper reports the package's version instead.
  cat >"$1/plugins/docker-buildx" <<END
#!/bin/sh
buildx=\$(dirname "\$(readlink -f "\$0")")/../buildx
[ "\$1" = docker-cli-plugin-metadata ] || exec "\$buildx" "\$@"
"\$buildx" "\$@" | sed 's/"v0\.0\.0[^"]*"/"v$buildx"/'
END
  chmod 755 "$1/plugins/docker-buildx"
}

fetch_current() {
  if has_conda; then
    from_conda "$1"
  else
    from_debian "$1" sid docker-cli sid
    echo "docker CLI $cli, buildx $buildx and compose $compose need micromamba; Debian's $("$1/bin/docker" --version) is used" >"$1/skipped"
  fi
}
fetch_oldest() { from_debian "$1" bookworm docker.io trixie; }
works() { "$1/bin/docker" --version && "$1/plugins/docker-buildx" version && "$1/plugins/docker-compose" version; }

# Clients from Debian are replaced once micromamba is available.
current_works() { works "$1" && ! { has_conda && [ -e "$1/skipped" ]; }; }

cached docker-clients/current fetch_current current_works
cached docker-clients/oldest fetch_oldest works
