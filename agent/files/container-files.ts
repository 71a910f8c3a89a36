import { isShoalError, ShoalError } from '../../shared/errors.ts';
import type { FileTool } from '../file-tool/io/file-tool.ts';
import { untilZero } from '../file-tool/until-zero.ts';
import type { Runtime } from '../runtime/types.ts';
import { type Change, parseChanges } from './changes.ts';
import { absolutePath, baseName } from './container-path.ts';
import type { ContainerLayers } from './io/container-layers.ts';
import { syncContainerFiles } from './io/sync-files.ts';
import { type PathStat, parsePathStat } from './path-stat.ts';

export type ContainerFilesOptions = Readonly<{
  runtime: Pick<Runtime, 'get' | 'withRoot'>;
  tool: FileTool;
  layers: Pick<ContainerLayers, 'folders' | 'user'>;
}>;

/** How an archive is unpacked. */
export type UnpackOptions = Readonly<{
  /** A folder is never replaced by another kind of file, nor the other way round. */
  keepKinds: boolean;
  /** All files belong to the container's user, where it has one, and not to those that the archive names. */
  asUser: boolean;
}>;

/**
 * Files of containers, running or not, as their processes see them. Errors are ShoalError: `not-found` for a path that is
 * not there, `permission-denied` for what is read-only, `invalid-argument` for a wrong path or archive.
 */
export class ContainerFiles {
  readonly #runtime: ContainerFilesOptions['runtime'];
  readonly #tool: FileTool;
  readonly #layers: ContainerFilesOptions['layers'];

  constructor({ runtime, tool, layers }: ContainerFilesOptions) {
    this.#runtime = runtime;
    this.#tool = tool;
    this.#layers = layers;
  }

  async stat(id: string, path: string, signal: AbortSignal): Promise<PathStat> {
    const whole = absolutePath(path);
    const text = await this.#runtime.withRoot(id, (root) =>
      this.#tool.read(['stat', root, whole], signal),
    );
    return parsePathStat(text.subarray(0, -1).toString());
  }

  /** The path as a tar stream, below its last name. To be read to its end, or left by `signal`. */
  async pack(
    id: string,
    path: string,
    signal: AbortSignal,
  ): Promise<{ stat: PathStat; tar: AsyncIterable<Uint8Array> }> {
    const whole = absolutePath(path);
    const name = baseName(whole);
    const args = (root: string) => ['pack', root, whole, name === '/' ? '' : name];
    return this.#stream(id, args, signal, async (output) => {
      const { head, rest } = await untilZero(output);
      return { stat: parsePathStat(head), tar: rest };
    });
  }

  /** Unpacks a tar stream into a folder of the container. */
  async unpack(
    id: string,
    path: string,
    tar: AsyncIterable<Uint8Array>,
    { keepKinds, asUser }: UnpackOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const whole = absolutePath(path);
    const config = (await this.#runtime.get(id))?.config;
    const hasUser = asUser && config?.user !== '';
    const user = hasUser ? await this.#layers.user(id) : undefined;
    const owner = user === undefined ? '-' : `${user.uid}:${user.gid}`;
    await this.#runtime.withRoot(id, async (root) => {
      await this.#tool.feed(['unpack', root, whole, keepKinds ? 'k' : '-', owner], tar, signal);
      await syncContainerFiles(root, config?.mounts ?? []);
    });
  }

  /** What it changed of its image, parents before their children. */
  async changes(id: string, signal: AbortSignal): Promise<Change[]> {
    const folders = await this.#layers.folders(id);
    return parseChanges((await this.#tool.read(['changes', ...folders], signal)).toString());
  }

  /** The root file system as a tar stream, with what mounts cover and without what is in them. */
  async export(id: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const state = (await this.#runtime.get(id))?.state;
    const isUp = state?.status === 'running' || state?.status === 'paused';
    const pid = String(isUp ? state.pid : 0);
    return this.#stream(
      id,
      (root) => ['export', root, pid],
      signal,
      async (output) => output,
    );
  }

  /** Gives what `open` makes of the tool's output, and keeps the container's root in place until all of it was read. */
  async #stream<T>(
    id: string,
    args: (root: string) => readonly string[],
    signal: AbortSignal,
    open: (output: AsyncGenerator<Uint8Array, void, void>) => Promise<T>,
  ): Promise<T> {
    const opened = Promise.withResolvers<T>();
    const work = this.#runtime.withRoot(id, async (root) => {
      const { output, ended } = this.#tool.start(args(root), signal);
      opened.resolve(await open(output));
      await ended;
    });
    // After the beginning the error comes at the end of the stream.
    work.catch(opened.reject);
    return opened.promise;
  }
}

/** Docker's words for a path that is not there. */
export function fileMissing(error: unknown, path: string, container: string): unknown {
  if (!isShoalError(error, 'not-found')) return error;
  const message = `Could not find the file ${path} in container ${container}`;
  return new ShoalError('not-found', message, { cause: error });
}
