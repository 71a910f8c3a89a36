// Parts of the POSIX shell scripts that install packages.

/** Returns `text` as one word of a shell command. */
export function quote(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

/**
 * Defines `patiently COMMAND...`, which waits up to 20 minutes until apt and dpkg are idle, and then runs the command.
 * apt's own lock timeout does not cover `apt-get update` or dpkg. Another process can take a lock first, so the command
 * has three attempts.
 */
export const APT = String.raw`
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
lock_holder() { lslocks -rn -o COMMAND,PATH | awk '$2 ~ /^\/var\/(lib\/(dpkg|apt\/lists)|cache\/apt\/archives)\/lock/ {print $1; exit}'; }
patiently() {
  for attempt in 1 2 3; do
    waited=0
    while holder=$(lock_holder); [ -n "$holder" ]; do
      [ $waited -lt 1200 ] || { echo "$holder has held the lock of the package manager for 20 minutes"; return 1; }
      [ $((waited % 30)) != 0 ] || echo "waiting for $holder to release the lock of the package manager"
      waited=$((waited + 1))
      sleep 1
    done
    if "$@"; then return; fi
  done
  return 1
}
# An interrupted dpkg blocks apt. Packages with missing dependencies stay unconfigured until apt installs those.
patiently dpkg --force-confdef --force-confold --configure -a || true
# An unreachable repository matters only if the installation needs it.
patiently apt-get -q update || true
# The recommendations of wireguard-tools can include another kernel.
apt_install() {
  patiently apt-get -qy --no-remove --no-install-recommends --fix-broken -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold install "$@"
}
`;
