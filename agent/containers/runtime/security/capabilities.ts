import { ShoalError } from '../../../../shared/errors.ts';
import type { OciCapabilities } from '../spec/oci.ts';

/** Docker's default capability set. */
const DEFAULT = `CHOWN DAC_OVERRIDE FSETID FOWNER MKNOD NET_RAW SETGID SETUID SETFCAP SETPCAP
  NET_BIND_SERVICE SYS_CHROOT KILL AUDIT_WRITE`
  .split(/\s+/)
  .map((name) => `CAP_${name}`);

/** All capabilities of Linux 5.9 and later, in the order of the kernel's capability.h. */
const ALL =
  `CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
  NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT
  SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE
  AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ
  PERFMON BPF CHECKPOINT_RESTORE`
    .split(/\s+/)
    .map((name) => `CAP_${name}`);

/**
 * Returns a container's capabilities, which are Docker's defaults minus `drop` plus `add`. Names are case-insensitive
 * and the `CAP_` prefix is optional. `ALL` expands to `all`. Throws `invalid-argument` for an unknown name.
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

/** Returns the capabilities in a hexadecimal bit mask from /proc/PID/status. */
export function capabilitiesIn(mask: string): readonly string[] {
  const bits = BigInt(`0x${mask}`);
  return ALL.filter((_, index) => (bits >> BigInt(index)) & 1n);
}

/**
 * Returns the capability sets of a process. As in Docker, they are the same for root and other users. When a non-root
 * user runs a program, the kernel clears the permitted and effective sets, except for the program's file capabilities.
 * With no_new_privs, file capabilities only take effect if they were already in the permitted set.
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
