import { readFile } from 'node:fs/promises';
import { isShoalError } from '../../../../shared/errors.ts';
import { errorCause } from '../../../../shared/io/coreutils.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import { mountKind } from '../../../../shared/linux/mountinfo.ts';

export type ProbeResult = 'mounted' | 'dead' | 'unresponsive';

const PROBE_TIMEOUT_MS = 10_000;
/** A dead FUSE mount fails at once, so a query that takes longer has a server. */
const FUSE_TIMEOUT_MS = 5_000;
/** The C library's messages for ENOTCONN, ECONNABORTED and ESTALE, from which a mount does not recover. */
const DEAD =
  /(Transport endpoint is not connected|Software caused connection abort|Stale file handle)$/m;
/** The message for EIO, which a soft network mount returns while its server is unreachable. */
const FAILING = /(Input\/output error|Host is down)$/m;

/** Each path has at most one process, even if that process cannot be killed. */
const running = new Map<string, Promise<ProbeResult>>();

/** Queries a file system in a child process, because a frozen one would block one of Node's few I/O threads. */
export function probeMount(path: string, timeoutMs = PROBE_TIMEOUT_MS): Promise<ProbeResult> {
  const result = running.get(path) ?? query(path, timeoutMs);
  running.set(path, result);
  return result;
}

/** Returns the `mountKind` of a path on this host. */
export async function mountKindAt(path: string): Promise<ReturnType<typeof mountKind>> {
  return mountKind(await readFile('/proc/self/mountinfo', 'utf8'), path);
}

/** Reports whether `path` is a FUSE mount whose server has exited. Such a mount never recovers. */
export async function isDeadFuseMount(path: string): Promise<boolean> {
  if ((await mountKindAt(path)) !== 'fuse') return false;
  return (await probeMount(path, FUSE_TIMEOUT_MS)) === 'dead';
}

async function query(path: string, timeoutMs: number): Promise<ProbeResult> {
  const forget = () => void running.delete(path);
  try {
    // The kernel caches the attributes of files, but not those of the file system.
    const { stderr } = await runProgram('stat', ['-f', '-c', '%T', path], {
      timeoutMs,
      env: { PATH: process.env.PATH, LC_ALL: 'C' },
      onGone: () => queueMicrotask(forget),
    });
    if (DEAD.test(errorCause(stderr))) return 'dead';
    // Other errors do not show a fault. A FUSE server can reject the query, for example.
    return FAILING.test(errorCause(stderr)) ? 'unresponsive' : 'mounted';
  } catch (error) {
    if (isShoalError(error, 'deadline-exceeded')) return 'unresponsive';
    throw error;
  }
}
