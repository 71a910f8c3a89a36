# Functions shared by the scripts that fetch the tests' programs into the cache.
. "$(dirname "${BASH_SOURCE[0]}")/../../deploy/cache.sh"

has_conda() { command -v micromamba >/dev/null; }
conda_packages() { # conda_packages DIRECTORY PACKAGE...
  attempt "cannot install ${*:2} from conda-forge: check the network, or remove micromamba from PATH to skip the tests that need it" \
    micromamba create -q -y -p "$1" -c conda-forge "${@:2}"
}

# copy_files ROOTFS PATH...: copies files and directories of this machine or of the cache to their usual paths in an image.
copy_files() {
  local rootfs=$1 path target; shift
  for path; do
    target=$path
    [[ $path != "$cache"/* ]] || target=/usr/${path#"$cache"/*/usr/}
    mkdir -p "$rootfs${target%/*}"
    cp -rLT "$path" "$rootfs$target"
  done
}
# copy_programs ROOTFS PATH...: like copy_files, with the libraries that the programs need.
copy_programs() {
  # shellcheck disable=SC2046
  copy_files "$@" $(ldd "${@:2}" | grep -o '[[:space:]]/[^ ]*' | sort -u)
}
# copy_busybox ROOTFS: adds busybox and its commands to an image.
copy_busybox() {
  local applet
  install -D "$(command -v busybox)" "$1/bin/busybox"
  for applet in $(busybox --list); do [ -e "$1/bin/$applet" ] || ln -s busybox "$1/bin/$applet"; done
}
