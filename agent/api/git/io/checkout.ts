// Downloads a commit and its submodules into a directory, within the limits for size and for stalls.

import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { doubledMs } from '../../../../shared/async/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { GitCommit, type GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Outcome } from '../../../../shared/git/protocol.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import { type Download, Repository, type RepositoryDeps } from '../repository.ts';
import { MAX_CHECKOUT_BYTES, MAX_CHECKOUT_FILES } from '../types.ts';

/** An attempt has exceeded a limit, as it would again. */
export class LimitError extends Error {}

const MEASURE_MS = 1_000;
/** A server can need long to prepare a large download, so each retry waits longer for data. */
const STALL_LIMITS = { firstMs: 30_000, lastMs: 120_000 };

export class Checkout {
  readonly directory: string;
  /** The paths of the submodules that have been downloaded, or that `.gitmodules` tells Git to skip. */
  readonly submodules: string[] = [];
  readonly #repository: Repository;
  readonly #commit: GitCommit;
  readonly #clock: Clock;

  /** `directory` is empty. The clone's own data is kept beside it. */
  constructor(
    deps: RepositoryDeps & Readonly<{ clock: Clock }>,
    source: GitSource,
    directory: string,
  ) {
    this.directory = directory;
    this.#repository = new Repository(deps, source);
    this.#commit = source.commit ?? GitCommit.create();
    this.#clock = deps.clock;
  }

  /** Downloads the commit without its submodules. Throws a LimitError if it is too large, and another error if it stalls. */
  async download(signal: AbortSignal): Promise<Download> {
    const result = await this.#watched(signal, (within) =>
      this.#repository.download(this.#commit.hash, this.directory, within),
    );
    if (result.kind === 'ready') await rename(...this.#gitPaths());
    return result;
  }

  /** Downloads one submodule, without those inside it. Returns the outcome of a failure, and throws like `download`. */
  async addSubmodule(path: string, signal: AbortSignal): Promise<Outcome | undefined> {
    const parent = this.submodules.findLast((one) => path.startsWith(`${one}/`)) ?? '';
    const [inside, beside] = this.#gitPaths();
    await rename(beside, inside);
    const failure = await this.#watched(signal, (within) =>
      this.#repository.downloadSubmodule({ parent, path }, this.directory, within),
    );
    await rename(inside, beside);
    this.submodules.push(path);
    return failure;
  }

  /** Builds and shipped files must not depend on the clone's own data, which differs in each download. */
  #gitPaths(): [inside: string, beside: string] {
    return [join(this.directory, '.git'), `${this.directory}.git`];
  }

  /** Git has no timeout that covers both protocols, so a transfer counts as stalled while the directory keeps its size. */
  async #watched<T>(signal: AbortSignal, run: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const clock = this.#clock;
    const stallMs = doubledMs(this.#commit.retries + 1, STALL_LIMITS);
    const stop = new AbortController();
    const within = AbortSignal.any([signal, stop.signal]);
    const watch = async () => {
      let last = { bytes: 0, atMs: clock.monotonicMs() };
      for (;;) {
        await sleepOrAbort(clock, MEASURE_MS, within);
        if (within.aborted) return;
        const bytes = await checkedSize(this.directory, within);
        const atMs = clock.monotonicMs();
        if (bytes !== last.bytes) last = { bytes, atMs };
        if (atMs - last.atMs >= stallMs)
          throw new ShoalError(
            'deadline-exceeded',
            `the download has stalled: the Git server has sent no data for ${stallMs / 1000} s`,
          );
      }
    };
    const watching = watch().catch((error: unknown) => stop.abort(error));
    try {
      const result = await run(within);
      await checkedSize(this.directory, signal);
      return result;
    } finally {
      stop.abort();
      await watching;
    }
  }
}

/** Returns the size of a directory in bytes. Throws a LimitError if the directory is too large. */
async function checkedSize(directory: string, signal: AbortSignal): Promise<number> {
  const measure = async (unit: string, limit: number, text: string) => {
    // du fails if Git removes a temporary file meanwhile, but still prints the total.
    const { stdout } = await runProgram('du', ['-s', unit, directory], { signal });
    const total = Number.parseInt(stdout, 10) || 0;
    if (total < limit) return total;
    throw new LimitError(
      `the commit and its download exceed the limit of ${text}: move large files to an image or a volume, or follow a smaller repository`,
    );
  };
  await measure('--inodes', MAX_CHECKOUT_FILES, `${MAX_CHECKOUT_FILES} files`);
  return measure('--bytes', MAX_CHECKOUT_BYTES, `${MAX_CHECKOUT_BYTES >> 20} MiB`);
}
