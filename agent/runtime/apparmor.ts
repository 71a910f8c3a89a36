/** The name under which Docker loads its profile: tools and policies of operators refer to it. */
export const APPARMOR_PROFILE = 'docker-default';

/**
 * The AppArmor profile of containers, with the effect of Docker's: everything is allowed that the container's own
 * namespaces and capabilities allow, but no mounts, no writes to the kernel's settings (`kernel.shm*` apart, which
 * belongs to the container's IPC namespace) and no look at the kernel's memory and security files.
 *
 * `daemon` is the profile under which this program runs; it sends containers their signals.
 */
export function apparmorProfile(
  daemon: string,
  has: Readonly<{ abi: boolean; tunables: boolean; base: boolean }>,
): string {
  const senders = new Set(['unconfined', 'runc', 'crun', daemon]);
  const deny = (path: string, access: string) => `  deny ${path} ${access},`;
  return [
    // With later policy versions, the rule `network` no longer covers Unix sockets.
    ...(has.abi ? ['abi <abi/3.0>,'] : []),
    has.tunables ? '#include <tunables/global>' : '@{PROC}=/proc/',
    `profile ${APPARMOR_PROFILE} flags=(attach_disconnected,mediate_deleted) {`,
    ...(has.base ? ['  #include <abstractions/base>'] : []),
    '  network,',
    // Seccomp cannot see the address family that a 32-bit program passes to socketcall.
    '  deny network alg,',
    '  capability,',
    '  file,',
    '  umount,',
    ...[...senders].map((name) => `  signal (receive) peer=${quoted(name)},`),
    `  signal (send,receive) peer=${APPARMOR_PROFILE},`,
    // "ps" in a container reads its neighbours by ptrace's rules.
    `  ptrace (trace,read,tracedby,readby) peer=${APPARMOR_PROFILE},`,
    '  deny mount,',
    deny('@{PROC}/*', 'w'),
    // Folders of processes begin with a digit; all others but "sys" are the host's.
    deny('@{PROC}/{[^1-9s]*,s[^y]*,sy[^s]*,sys?*}/**', 'w'),
    ...allBut('@{PROC}/sys', 'kernel/shm').map((path) => deny(path, 'w')),
    deny('@{PROC}/sysrq-trigger', 'rwklx'),
    deny('@{PROC}/kcore', 'rwklx'),
    ...allBut('/sys', 'fs/cgroup').map((path) => deny(path, 'wklx')),
    deny('/sys/firmware/**', 'rwklx'),
    deny('/sys/devices/virtual/powercap/**', 'rwklx'),
    deny('/sys/kernel/security/**', 'rwklx'),
    '}',
    '',
  ].join('\n');
}

/** Patterns for all below a folder whose path does not begin with `prefix`: one for each letter at which it may differ. */
function allBut(folder: string, prefix: string): string[] {
  return [...prefix].map((letter, index) =>
    index === 0
      ? `${folder}/[^${letter}]**`
      : `${folder}/${prefix.slice(0, index)}{,[^${letter}]**}`,
  );
}

function quoted(name: string): string {
  return /^[\w./-]+$/.test(name) ? name : `"${name}"`;
}
