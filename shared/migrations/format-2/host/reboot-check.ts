/**
 * Finds the processes and the kernel state that Shoal 0.1.0 or 0.2.0 has left since the last boot, also on a host that
 * has since been upgraded to 0.7.0. Later releases leave nothing that requires a reboot.
 *
 * - Only the proxy launcher of 0.2.0 has no separate file for the access log.
 * - Only 0.1.0 kept containerd's configuration in the state directory.
 * - Only the log helper of 0.1.0 lacks the format string with which later helpers refer to their own stdin pipe. Every
 *   container that 0.1.0 started has such a helper, and such a container also reaches its DNS server in another way.
 * - Only 0.1.0 had the map `pub` in the host's nftables table. Later releases converted that table, and added a routing
 *   rule for the connections that were open.
 */
export const REBOOT_CHECK: string = String.raw`
PATH=/usr/sbin:/usr/bin:/sbin:/bin
exec 2>/dev/null
found=
commands=$(grep -lxE 'containerd|shoal-logger|shoal-proxy' /proc/[0-9]*/comm | sed 's/comm$/cmdline/')
# Reports whether a process whose arguments contain $1 runs a binary that lacks the string $2.
runs_without() {
  binaries=$(grep -lzF -e "$1" /dev/null $commands | sed 's/cmdline$/exe/')
  [ -n "$binaries" ] && [ -n "$(grep -LF -e "$2" $binaries)" ]
}
if runs_without "$2/proxy/proxy.log" 's.requests'; then
  version=0.2.0 found="$found, HTTP proxy"
fi
if [ "$1" != "$2" ] && grep -qzxF -e "$1/containerd/config.toml" /dev/null $commands; then
  version=0.1.0 found="$found, containerd"
fi
if runs_without ",$1/containers/containers/" '/proc/%d/fd/%d'; then
  version=0.1.0 found="$found, running containers"
fi
if nft list map ip swi pub >/dev/null || { ip -4 rule; ip -6 rule; } | grep -q 'fwmark 0x53 lookup 21335'; then
  version=0.1.0 found="$found, overlay networks"
fi
[ -z "$found" ] || echo "this host has not rebooted since it ran Shoal $version, and this version cannot take over what that release started ($(echo "$found" | cut -c3-)): nothing was changed; reboot the host first"
`;
