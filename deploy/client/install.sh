#!/bin/sh
# Installs or upgrades the client of Shoal @VERSION@ on Linux or macOS, without root.
#   sh install.sh [PREFIX]   installs PREFIX/bin/shoal (default: ~/.local)
# It uses the client's tarball if that is next to this script, and downloads the tarball otherwise.
# The shell reads up to the closing brace before it runs anything, so a truncated copy of this script has no effect.
{
  set -eu
  # Other users must be able to run a client in a shared prefix, and must not be able to change it.
  umask 022
  version='@VERSION@' url='@URL@' checksum='@SHA256@' min_node='@NODE@'
  name=shoal-client-$version.tgz

  die() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }
  cannot_write() { die "cannot write to $prefix: check its permissions and free space, or pass another directory to the installer"; }
  has() { command -v "$1" >/dev/null 2>&1; }

  check_requirements() {
    case $(uname -s) in
    Linux | Darwin) ;;
    *) die "this installer supports only Linux and macOS: run \"npm install -g $url$name\" instead" ;;
    esac
    has node || die "Node is not installed, or not in your PATH: install Node $min_node or later, and run the installer again"
    found=$(node -p process.versions.node) || die "cannot run $(command -v node): reinstall Node"
    oldest=$(printf '%s\n' "$min_node" "$found" | sort -t . -k 1,1n -k 2,2n | sed -n 1p)
    [ "$oldest" = "$min_node" ] || die "$(command -v node) is Node $found: install Node $min_node or later, and run the installer again"
    for tool in tar gzip; do has $tool || die "$tool is not installed: install it, and run the installer again"; done
    # The command can belong to the package for hosts, whose daemon needs it.
    if [ -e "$command" ] || [ -L "$command" ]; then
      case $(readlink "$command" || true) in
      */node_modules/shoal-client/deploy/shoal) ;;
      *) die "$command exists and is not Shoal's client: remove it, or pass another directory to the installer" ;;
      esac
    fi
  }

  fetch_client() { # fetch_client FILE
    # In a pipe, $0 is the shell.
    if [ -f "$0" ] && [ "${0%.sh}" != "$0" ] && [ -f "$(dirname "$0")/$name" ]; then
      cp "$(dirname "$0")/$name" "$1" || cannot_write
      return
    fi
    [ -n "$url" ] || die "this release has no download address: put $name next to install.sh, and run \"sh install.sh\""
    echo "Downloading $url$name"
    has curl || has wget || die 'neither curl nor wget is installed: install one, and run the installer again'
    # The pipe is for a curl from Snap, which cannot write to hidden directories such as ~/.local.
    { download "$url$name" && : >"$1.complete"; } | cat >"$1" || cannot_write
    [ -e "$1.complete" ] || die "cannot download $url$name: try again, or put that file next to install.sh"
  }

  download() { # download URL
    if has curl; then
      curl --fail --location --progress-bar --connect-timeout 30 --speed-limit 1 --speed-time 60 "$1"
    elif wget --version >/dev/null 2>&1; then
      wget --timeout 60 --tries 1 -O - "$1"
    else
      # BusyBox's wget has no --version, and Debian's build of it crashes if it gets a timeout.
      wget -O - "$1"
    fi
  }

  # Node computes the checksum, because Linux and macOS have different tools for it.
  verify() { # verify FILE
    actual=$(node -p 'require("crypto").createHash("sha256").update(require("fs").readFileSync(process.argv[1])).digest("hex")' "$1")
    [ "$actual" = "$checksum" ] ||
      die "$name has the checksum $actual, but the client of release $version has $checksum: download it again. Nothing was installed"
  }

  clean_up() {
    if [ -e "$work/previous" ] && [ ! -e "$target" ]; then mv "$work/previous" "$target"; fi
    rm -rf "$work"
    [ -z "$is_locked" ] || rmdir "$lock"
  }

  # Concurrent installers would move their clients into each other.
  take_lock() {
    for _ in 1 2 3 4 5 6 7 8 9 10; do
      if mkdir "$lock" 2>/dev/null; then is_locked=yes && return; fi
      sleep 1
    done
    die "cannot create $lock: if no other installer is running, remove that directory"
  }

  check_path() {
    case :$PATH: in
    *:"$prefix/bin":* | *:"$prefix/bin/":*)
      first=$(command -v shoal)
      [ "$(dirname "$first")" = "$prefix/bin" ] ||
        echo "Your shell runs $first instead. Remove that file, or move $prefix/bin to the front of your PATH."
      ;;
    *) printf '%s\n' "$prefix/bin is not in your PATH. Run this command, and add it to your shell's profile:" "  export PATH=\"$prefix/bin:\$PATH\"" ;;
    esac
  }

  case $#:${1:-} in
  0:)
    prefix=${HOME:?is not set: pass a directory to the installer}/.local
    # sudo can keep HOME. Its owner could then neither upgrade the client nor write to a new ~/.local.
    # shellcheck disable=SC3067 # dash, BusyBox and macOS have -O.
    [ -z "${SUDO_USER:-}" ] || [ -O "$HOME" ] || die "$HOME belongs to another user: run the installer without sudo, or pass a directory to it"
    ;;
  1:/*) prefix=${1%/} ;;
  1:[!-]*) prefix=${1%/} && prefix=$PWD/${prefix#./} ;;
  *) die 'usage: sh install.sh [PREFIX]' ;;
  esac
  # This is npm's layout, so the installer also upgrades a client that npm has installed in the same prefix.
  command=$prefix/bin/shoal target=$prefix/lib/node_modules/shoal-client
  lock=${target%/*}/.shoal-client.lock is_locked=''
  check_requirements

  # The temporary directory is on the target's file system, so that the client is replaced by renaming.
  { mkdir -p "$prefix/bin" "${target%/*}" && [ -w "$prefix/bin" ] && work=$(mktemp -d "${target%/*}/.shoal-client.XXXXXX"); } || cannot_write
  trap clean_up EXIT
  trap 'exit 1' HUP INT TERM
  fetch_client "$work/$name"
  verify "$work/$name"
  tar -xzof "$work/$name" -C "$work" || cannot_write
  "$work/package/deploy/shoal" --version >/dev/null ||
    die "the client does not run in $prefix with $(command -v node): check that the directory is not mounted with noexec. Nothing was installed"

  take_lock
  if [ -e "$target" ]; then mv "$target" "$work/previous"; fi
  mv "$work/package" "$target"
  ln -sf ../lib/node_modules/shoal-client/deploy/shoal "$command"
  echo "Installed Shoal $version as $command"
  check_path
}
