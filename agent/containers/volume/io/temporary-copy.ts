import { createReadStream } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { OnWarning, ToolRun } from '../../../host/file-tool/io/file-tool.ts';
import { type LocalPassDeps, runLocalPass } from './local-pass.ts';

/** A copy of a volume on this host's disk. It is filled by the same passes as the copy that a drain sends to another node. */
export class TemporaryCopy {
  readonly #deps: LocalPassDeps;
  readonly #volume: string;
  readonly #directory: string;
  #removal: Promise<unknown> | undefined;

  /** `volume` is the path of the volume's files. `directory` must not exist. */
  constructor(deps: LocalPassDeps, volume: string, directory: string) {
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
  #runPass(kind: 'live' | 'final', signal: AbortSignal): Promise<ToolRun> {
    const pass = {
      source: this.#volume,
      stage: this.#directory,
      openIndex: () => createReadStream(join(this.#directory, 'index')),
      isFinal: kind === 'final',
      isTemporary: true,
    };
    return runLocalPass(this.#deps, pass, signal);
  }
}
