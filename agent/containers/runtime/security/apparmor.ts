/** Docker's name for the default AppArmor profile. Operators' tools and policies refer to this name. */
export const APPARMOR_PROFILE = 'docker-default';

export type ApparmorStatus = Readonly<{
  /** Whether AppArmor is enabled and the default profile is loaded. Otherwise, no profile is applied to new containers. */
  isAvailable: boolean;
  /** Contains a warning if AppArmor is enabled but the default profile cannot be loaded. */
  warnings: readonly string[];
}>;

/**
 * Returns the default AppArmor profile for containers, which is equivalent to Docker's. It allows whatever the
 * container's namespaces and capabilities allow, except mounting, writing kernel settings, and accessing the kernel's
 * memory and security files. `kernel.shm*` stays writable because it belongs to the container's IPC namespace.
 *
 * `daemon` is the profile that shoald runs under. It must be allowed to send signals to containers.
 */
export function apparmorProfile(
  daemon: string,
  has: Readonly<{ abi: boolean; tunables: boolean; base: boolean }>,
): string {
  const senders = new Set(['unconfined', 'runc', 'crun', daemon]);
  const deny = (path: string, access: string) => `  deny ${path} ${access},`;
  return [
    // Pin the AppArmor policy ABI, because in later versions the `network` rule does not cover Unix sockets.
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
    ...[...senders].map((name) => `  signal (receive) peer=${quoteName(name)},`),
    `  signal (send,receive) peer=${APPARMOR_PROFILE},`,
    // `ps` needs ptrace permissions to read other processes in the container.
    `  ptrace (trace,read,tracedby,readby) peer=${APPARMOR_PROFILE},`,
    '  deny mount,',
    deny('@{PROC}/*', 'w'),
    // Deny writes to the subdirectories of /proc, which belong to the host. The exceptions are process directories,
    // which start with a digit, and "sys", which the next rules cover.
    deny('@{PROC}/{[^1-9s]*,s[^y]*,sy[^s]*,sys?*}/**', 'w'),
    ...allExcept('@{PROC}/sys', 'kernel/shm').map((path) => deny(path, 'w')),
    deny('@{PROC}/sysrq-trigger', 'rwklx'),
    deny('@{PROC}/kcore', 'rwklx'),
    ...allExcept('/sys', 'fs/cgroup').map((path) => deny(path, 'wklx')),
    deny('/sys/firmware/**', 'rwklx'),
    deny('/sys/devices/virtual/powercap/**', 'rwklx'),
    deny('/sys/kernel/security/**', 'rwklx'),
    '}',
    '',
  ].join('\n');
}

/**
 * Returns patterns that match every path under `directory` that does not start with `prefix`. There is one pattern for
 * each position at which a path can differ from the prefix.
 */
function allExcept(directory: string, prefix: string): string[] {
  return [...prefix].map((letter, index) =>
    index === 0
      ? `${directory}/[^${letter}]**`
      : `${directory}/${prefix.slice(0, index)}{,[^${letter}]**}`,
  );
}

function quoteName(name: string): string {
  return /^[\w./-]+$/.test(name) ? name : `"${name}"`;
}
