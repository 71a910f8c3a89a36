import { readFile } from 'node:fs/promises';
import { isShoalError } from '../../../../shared/errors.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import { mountPoints } from '../mountinfo.ts';

/** A dead mount fails at once, so a query that takes longer has a server. */
const PROBE_TIMEOUT_MS = 5_000;
const DISCONNECTED = /(Transport endpoint is not connected|Software caused connection abort)$/m;

/** Returns the kind of the topmost mount at `path`, or `none` if `path` is not a mount point. */
export async function mountKindAt(path: string): Promise<'fuse' | 'other' | 'none'> {
  const mountinfo = await readFile('/proc/self/mountinfo', 'utf8');
  const line = mountinfo.split('\n')[mountPoints(mountinfo).lastIndexOf(path)];
  if (line === undefined) return 'none';
  return / - fuse(blk)?[. ]/.test(line) ? 'fuse' : 'other';
}

/** Reports whether `path` is a FUSE mount whose server has exited. Such a mount never recovers. */
export async function isDeadFuseMount(path: string): Promise<boolean> {
  if ((await mountKindAt(path)) !== 'fuse') return false;
  try {
    // The kernel caches the attributes of files, but not those of the file system.
    const { stderr } = await runProgram('stat', ['--file-system', '--', path], {
      env: { PATH: process.env.PATH, LC_ALL: 'C' },
      timeoutMs: PROBE_TIMEOUT_MS,
    });
    return DISCONNECTED.test(stderr);
  } catch (error) {
    if (isShoalError(error, 'deadline-exceeded')) return false;
    throw error;
  }
}
