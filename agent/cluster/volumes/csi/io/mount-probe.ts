import { isShoalError } from '../../../../../shared/errors.ts';
import { runProgram } from '../../../../../shared/io/run-program.ts';
import type { MountState } from '../types.ts';

type Result = Exclude<MountState, 'unpublished'>;

const PROBE_TIMEOUT_MS = 10_000;
/** The C library's messages for ENOTCONN, ECONNABORTED and ESTALE, from which a mount does not recover. */
const DEAD =
  /(Transport endpoint is not connected|Software caused connection abort|Stale file handle)$/m;
/** The message for EIO, which a soft network mount returns while its server is unreachable. */
const FAILING = /(Input\/output error|Host is down)$/m;

/** Queries file systems in a child process, because a frozen one would block one of Node's few I/O threads. */
export class MountProbe {
  /** Each path has at most one process, even if that process cannot be killed. */
  readonly #running = new Map<string, Promise<Result>>();

  probe(path: string): Promise<Result> {
    const result = this.#running.get(path) ?? this.#run(path);
    this.#running.set(path, result);
    return result;
  }

  async #run(path: string): Promise<Result> {
    const forget = () => void this.#running.delete(path);
    try {
      const { stderr } = await runProgram('stat', ['-f', '-c', '%T', path], {
        timeoutMs: PROBE_TIMEOUT_MS,
        env: { PATH: process.env.PATH, LC_ALL: 'C' },
        onGone: () => queueMicrotask(forget),
      });
      if (DEAD.test(stderr)) return 'dead';
      // Other errors do not show a fault. A FUSE server can reject the query, for example.
      return FAILING.test(stderr) ? 'unresponsive' : 'mounted';
    } catch (error) {
      if (isShoalError(error, 'deadline-exceeded')) return 'unresponsive';
      throw error;
    }
  }
}
