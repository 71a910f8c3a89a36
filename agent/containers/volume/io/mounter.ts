import { lookup } from 'node:dns/promises';
import { mkdir, open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import { requireResponding } from '../../../../shared/io/user-paths.ts';
import { hasMountAt } from '../../../../shared/linux/mountinfo.ts';
import {
  type MountRequest,
  mountFailure,
  mountLine,
  serverName,
  withServerAddress,
} from '../mount-line.ts';

/** Timeout for a mount command. The kernel retries an unresponsive server for minutes. */
const TIMEOUT_MS = 60_000;

export interface Mounter {
  /** Mounts a device. Throws ShoalError `failed-precondition` with the device and the kernel's error. */
  mount(request: MountRequest, target: string): Promise<void>;
  /** Unmounts lazily. Processes that still use the mount keep their access. */
  unmount(target: string): Promise<void>;
  isMounted(target: string): Promise<boolean>;
}

type Run = (
  command: string,
  args: readonly string[],
  extra?: number,
) => Promise<{ status: number; printed: string }>;

/**
 * Returns a mounter that uses no mount helpers, like Docker. The options are passed in a file in `directory`, which
 * must be on a tmpfs, so that passwords never appear on a command line.
 */
export function kernelMounter(directory: string, run: Run = runCommand): Mounter {
  const isMounted = async (target: string) =>
    hasMountAt(await readFile('/proc/self/mountinfo', 'utf8'), target);
  return {
    isMounted,
    async mount(request, target) {
      const refuse = (reason: string, cause?: unknown) =>
        new ShoalError('failed-precondition', mountFailure(request, target, reason), { cause });
      // Each retry of a bind mount could otherwise leave a `mount` process that cannot be killed.
      if (/(^|,)r?bind(,|$)/.test(request.options)) await requireResponding(request.device);
      const server = serverName(request);
      const address =
        server === undefined
          ? undefined
          : await lookup(server).catch((error: unknown) => {
              const reason = `cannot resolve the server hostname: ${messageOf(error)}`;
              throw refuse(reason, error);
            });
      const resolved = address ? withServerAddress(request, address.address) : request;
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const path = join(directory, `mount-${process.hrtime.bigint()}`);
      const table = await open(path, 'wx+', 0o600);
      try {
        await rm(path);
        await table.writeFile(mountLine(resolved, target));
        const { status, printed } = await run(
          'mount',
          ['--internal-only', '--fstab', '/proc/self/fd/3', target],
          table.fd,
        );
        if (status !== 0) throw refuse(printed);
      } finally {
        await table.close();
      }
    },
    async unmount(target) {
      // Mounts can be stacked if a `mount` command outlived a killed daemon and completed later.
      while (await isMounted(target)) {
        const { status, printed } = await run('umount', ['--lazy', '--no-canonicalize', target]);
        if (status === 0 || !(await isMounted(target))) continue;
        throw new ShoalError('failed-precondition', `cannot unmount ${target}: ${printed.trim()}`);
      }
    },
  };
}

async function runCommand(...[command, args, extraFd]: Parameters<Run>): ReturnType<Run> {
  const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C' };
  try {
    const { status, stderr } = await runProgram(command, args, {
      env,
      extraFd,
      timeoutMs: TIMEOUT_MS,
    });
    return { status, printed: stderr };
  } catch (error) {
    if (!isShoalError(error, 'deadline-exceeded')) throw error;
    return { status: -1, printed: `timed out after ${TIMEOUT_MS / 1000} s` };
  }
}
