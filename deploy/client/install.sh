#!/bin/sh
# Installs or upgrades the client of Shoal @VERSION@ on Linux or macOS, without root.
#   sh install.sh [PREFIX]   installs PREFIX/bin/shoal (default: ~/.local)
# It uses the client's tarball if that is next to this script, and downloads the tarball otherwise.
# The shell reads up to the closing brace before it runs anything, so a truncated copy of this script has no effect.
{
  set -eu
  version='@VERSION@' url='@URL@' checksum='@SHA256@' min_node='@NODE@'
  name=shoal-client-$version.tgz

  die() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }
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
      cp "$(dirname "$0")/$name" "$1"
      return
    fi
    [ -n "$url" ] || die "this release has no download address: put $name next to install.sh, and run \"sh install.sh\""
    echo "Downloading $url$name"
    if has curl; then
      curl --fail --location --progress-bar --connect-timeout 30 --speed-limit 1 --speed-time 60 --output "$1" "$url$name"
    elif has wget; then
      wget -T 60 -t 1 -O "$1" "$url$name"
    else
      die 'neither curl nor wget is installed: install one, and run the installer again'
    fi || die "cannot download $url$name: try again, or put that file next to install.sh"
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
  0:) prefix=${HOME:?is not set: pass a directory to the installer}/.local ;;
  1:/*) prefix=${1%/} ;;
  1:[!-]*) prefix=$PWD/${1%/} ;;
  *) die 'usage: sh install.sh [PREFIX]' ;;
  esac
  # This is npm's layout, so the installer also upgrades a client that npm has installed in the same prefix.
  command=$prefix/bin/shoal target=$prefix/lib/node_modules/shoal-client
  check_requirements

  # The temporary directory is on the target's file system, so that the client is replaced by renaming.
  { mkdir -p "$prefix/bin" "${target%/*}" && [ -w "$prefix/bin" ] && work=$(mktemp -d "${target%/*}/.shoal-client.XXXXXX"); } ||
    die "cannot write to $prefix: pass another directory to the installer"
  trap clean_up EXIT
  trap 'exit 1' HUP INT TERM
  fetch_client "$work/$name"
  verify "$work/$name"
  tar -xzof "$work/$name" -C "$work"
  node "$work/package/deploy/shoal" --version >/dev/null || die "the client does not run with $(command -v node). Nothing was installed"

  if [ -e "$target" ]; then mv "$target" "$work/previous"; fi
  mv "$work/package" "$target"
  ln -sf ../lib/node_modules/shoal-client/deploy/shoal "$command"
  echo "Installed Shoal $version as $command"
  check_path
}
