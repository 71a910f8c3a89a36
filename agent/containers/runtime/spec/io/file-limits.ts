import { runChecked } from '../../../../../shared/io/run-program.ts';
import { isAlive, readTextOrEmpty } from '../../../../host/process/io/processes.ts';
import type { OciProcess } from '../oci.ts';

const TIMEOUT_MS = 5_000;
const TYPE = 'RLIMIT_NOFILE';

export type FileLimits = Readonly<{ soft: number; hard: number }>;

/** Returns a process's limits on open files, or undefined if it has exited. */
export function fileLimits(pid: number): FileLimits | undefined {
  const [, soft, hard] =
    /^Max open files\s+(\d+)\s+(\d+)/m.exec(readTextOrEmpty(`/proc/${pid}/limits`)) ?? [];
  return hard === undefined ? undefined : { soft: Number(soft), hard: Number(hard) };
}

/**
 * Returns an exec spec with both open-file limits set to the container's soft limit. runc before 1.2 raises an exec's
 * soft limit to the hard limit, which can be a million. Programs that close or list all descriptors then take seconds.
 * Call `restoreHardLimit` after the exec has started.
 */
export function withSoftLimit(process: OciProcess, { soft }: FileLimits): OciProcess {
  const others = (process.rlimits ?? []).filter(({ type }) => type !== TYPE);
  return { ...process, rlimits: [...others, { type: TYPE, soft, hard: soft }] };
}

export async function restoreHardLimit(pid: number, { soft, hard }: FileLimits): Promise<void> {
  if (soft === hard) return;
  const args = ['--pid', String(pid), `--nofile=${soft}:${hard}`];
  await runChecked('prlimit', args, { timeoutMs: TIMEOUT_MS }).catch((error) => {
    if (isAlive(pid)) throw error;
  });
}

/** Lowers the maximum size of the files that a process writes. A negative hard limit means unlimited. */
export async function limitFileSize(pid: number, { soft, hard }: FileLimits): Promise<void> {
  const args = ['--pid', String(pid), `--fsize=${soft}:${hard < 0 ? '' : hard}`];
  // Changing the limits of another user's process requires CAP_SYS_RESOURCE, which root lacks on some hosts.
  const [, uid, gid] =
    /^Uid:\s+(\d+).*\nGid:\s+(\d+)/m.exec(readTextOrEmpty(`/proc/${pid}/status`)) ?? [];
  const user = { uid: Number(uid ?? 0), gid: Number(gid ?? 0), env: { PATH: process.env.PATH } };
  await runChecked('prlimit', args, { ...user, timeoutMs: TIMEOUT_MS });
}
