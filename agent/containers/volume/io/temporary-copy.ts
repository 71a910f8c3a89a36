import { createReadStream } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import type { Clock } from '../../../../shared/clock.ts';
import type { FileTool, OnWarning, ToolRun } from '../../../host/file-tool/io/file-tool.ts';
import { failIfStalled } from '../stalled.ts';
import { type CopySpace, SETTLE_MS } from './volume-copies.ts';

export type TemporaryCopyDeps = Readonly<{ tool: FileTool; space(): CopySpace; clock: Clock }>;

/** A copy of a volume on this host's disk. It is filled by the same passes as the copy that a drain sends to another node. */
export class TemporaryCopy {
  readonly #deps: TemporaryCopyDeps;
  readonly #volume: string;
  readonly #directory: string;
  #removal: Promise<unknown> | undefined;

  /** `volume` is the path of the volume's files. `directory` must not exist. */
  constructor(deps: TemporaryCopyDeps, volume: string, directory: string) {
    this.#deps = deps;
    this.#volume = volume;
    this.#directory = directory;
  }

  /** The path of the copied files. */
  get path(): string {
    return join(this.#directory, 'volume/_data');
  }

  /** Runs the first pass, during which the volume can change. Reports the metadata that the copy does not keep. */
  async create(signal: AbortSignal, warn: OnWarning): Promise<void> {
    await mkdir(dirname(this.#directory), { recursive: true });
    await mkdir(this.path, { recursive: true, mode: 0o700 }); // The files can be private or setuid.
    await this.#deps.tool.read(['sync-index', this.#directory], signal);
    await (await this.#runPass('live', signal)).reportWarnings(warn);
  }

  /** Runs the final pass, which fails if a file changes while it is read. */
  async finish(signal: AbortSignal): Promise<void> {
    await this.#runPass('final', signal);
  }

  /** Removes the copy. Repeated calls share one removal. */
  async remove(): Promise<void> {
    this.#removal ??= this.#deps.tool.read(
      ['sync-discard', dirname(this.#directory), basename(this.#directory)],
      new AbortController().signal,
    );
    await this.#removal;
  }

  /** Returns the finished run of the sending process. */
  async #runPass(kind: 'live' | 'final', cancelled: AbortSignal): Promise<ToolRun> {
    const { tool, space, clock } = this.#deps;
    cancelled.throwIfAborted();
    const done = new AbortController();
    const signal = AbortSignal.any([cancelled, done.signal]);
    const { keptBytes, keptInodes } = space();
    const index = createReadStream(join(this.#directory, 'index'));
    try {
      const sender = tool.start(['sync-send', this.#volume, kind, `${SETTLE_MS}`], signal, index);
      const args = ['sync-receive', this.#directory, `${keptBytes}`, `${keptInodes}`, 'temporary'];
      const receiver = tool.start(args, signal, Readable.from(sender.output));
      for await (const _progress of failIfStalled(clock, receiver.output, signal));
      return sender;
    } finally {
      done.abort();
      index.destroy();
    }
  }
}
