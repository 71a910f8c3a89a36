import { once } from 'node:events';
import type { FileHandle } from 'node:fs/promises';
import { Worker } from 'node:worker_threads';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { BLOCK_BYTES } from '../../../containers/runtime/streams/io/log-file.ts';
import type { Grep } from '../query.ts';
import { type Scan, type ScanResult, scanBlock } from './block-scanner.ts';
import { isPlainText, MATCH_ALL } from './matcher.ts';
import { readBytes } from './seek.ts';

/** A job without a file only compiles the pattern. */
export type GrepJob = Readonly<{ grep: Grep; file?: Readonly<{ fd: number; scan: Scan }> }>;
export type GrepReply = Readonly<{ result?: ScanResult; error?: string; isInvalid?: boolean }>;

const IDLE_MS = 10_000;

/**
 * Performs the reads of all searches on this node, one short step at a time. Patterns are compiled and matched on a
 * worker thread, which exists only while it is in use.
 */
export class Scanner {
  /** Leaves most of Node's I/O threads to the rest of the daemon. */
  readonly #reads = new Limiter(1);
  readonly #jobs = new Limiter(1);
  #worker: Worker | undefined;
  #idle: NodeJS.Timeout | undefined;

  /** Returns the next lines of a scan. A step that has started always finishes, so the caller can then close the file. */
  async step(
    file: FileHandle,
    scan: Scan,
    grep: Grep | undefined,
    signal: AbortSignal,
  ): Promise<ScanResult> {
    if (grep === undefined) {
      const length = Math.min(BLOCK_BYTES, scan.to - scan.from);
      const bytes = await this.#reads.run(() => readBytes(file, scan.from, length), signal);
      return scanBlock(bytes, bytes.length < BLOCK_BYTES, scan, MATCH_ALL);
    }
    const {
      result,
      error = '',
      isInvalid,
    } = await this.#run({ grep, file: { fd: file.fd, scan } }, signal);
    if (result === undefined)
      throw new ShoalError(isInvalid ? 'invalid-argument' : 'internal', error);
    return result;
  }

  /** Returns the reason why a pattern is invalid, if it is. */
  async patternProblem(grep: Grep, signal: AbortSignal): Promise<string | undefined> {
    return isPlainText(grep) ? undefined : (await this.#run({ grep }, signal)).error;
  }

  #run(job: GrepJob, signal: AbortSignal): Promise<GrepReply> {
    return this.#jobs.run(async () => {
      clearTimeout(this.#idle);
      const worker = this.#worker ?? this.#start();
      worker.ref();
      try {
        worker.postMessage(job);
        const [reply] = await once(worker, 'message');
        return reply as GrepReply;
      } finally {
        worker.unref();
        this.#idle = setTimeout(() => this.#stop(worker), IDLE_MS).unref();
      }
    }, signal);
  }

  #start(): Worker {
    const worker = new Worker(new URL('./grep-worker.ts', import.meta.url), {
      resourceLimits: { maxYoungGenerationSizeMb: 8, maxOldGenerationSizeMb: 256 },
    });
    // The job that was running reports the error.
    worker.on('error', () => this.#stop(worker));
    this.#worker = worker;
    return worker;
  }

  #stop(worker: Worker): void {
    if (this.#worker === worker) this.#worker = undefined;
    void worker.terminate();
  }
}
