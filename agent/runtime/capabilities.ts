import { ShoalError } from '../../shared/errors.ts';
import type { OciCapabilities } from './oci.ts';

/** What Docker leaves to a container that asks for nothing. */
const DEFAULT = `CHOWN DAC_OVERRIDE FSETID FOWNER MKNOD NET_RAW SETGID SETUID SETFCAP SETPCAP
  NET_BIND_SERVICE SYS_CHROOT KILL AUDIT_WRITE`
  .split(/\s+/)
  .map((name) => `CAP_${name}`);

/** All that Linux 5.9 and later know (capabilities.h), in the kernel's order. */
const ALL =
  `CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
  NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT
  SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE
  AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ
  PERFMON BPF CHECKPOINT_RESTORE`
    .split(/\s+/)
    .map((name) => `CAP_${name}`);

/**
 * The capabilities a container holds: Docker's default, with `drop` taken away and `add` put in. Names with
 * or without `CAP_`, in any case; `ALL` stands for `all`. Throws `invalid-argument` for an unknown name.
 */
export function capabilities(
  add: readonly string[],
  drop: readonly string[],
  all: readonly string[] = ALL,
): readonly string[] {
  const added = new Set(add.map(normalise));
  const dropped = new Set(drop.map(normalise));
  if (added.has('ALL')) return all.filter((name) => !dropped.has(name));
  const base = dropped.has('ALL') ? [] : DEFAULT.filter((name) => !dropped.has(name));
  return [...new Set([...base, ...added])];
}

/** Those in a set as /proc/PID/status writes it: hexadecimal, a bit for each. */
export function capabilitiesIn(mask: string): readonly string[] {
  const bits = BigInt(`0x${mask}`);
  return ALL.filter((_, index) => (bits >> BigInt(index)) & 1n);
}

/**
 * Returns the capability sets for any user, as in Docker. The kernel clears the permitted and effective sets when a user other than root
 * runs a program, except for the file's own capabilities. With no_new_privs, those must have been permitted before.
 */
export function capabilitySets(held: readonly string[]): OciCapabilities {
  return { bounding: held, effective: held, permitted: held };
}

function normalise(raw: string): string {
  const upper = raw.toUpperCase();
  if (upper === 'ALL' || upper === 'CAP_ALL') return 'ALL';
  const name = upper.startsWith('CAP_') ? upper : `CAP_${upper}`;
  if (!ALL.includes(name)) {
    throw new ShoalError('invalid-argument', `invalid capability: unknown capability "${raw}"`);
  }
  return name;
}
