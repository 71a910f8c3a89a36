import type { HiddenFilesJson } from '../../../shared/docker/api/image-files.ts';
import type { WrittenFilesJson } from '../../../shared/docker/api/written-files.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import { isWithin } from '../../../shared/model/volume/bind-paths.ts';
import { SCRATCH_DIRECTORIES } from '../../../shared/model/volume/classify.ts';
import {
  isScratchFile,
  SKIPPED_DIRECTORIES,
} from '../../../shared/model/volume/generated-files.ts';
import type { FileTool } from '../../host/file-tool/io/file-tool.ts';
import { splitOnNul } from '../../host/file-tool/split-on-nul.ts';
import { exitsOf, firstStartMs } from '../runtime/run-record.ts';
import { resolveDirectoryIn, runningUserFiles } from '../runtime/spec/io/user-files.ts';
import { resolveUser } from '../runtime/spec/user.ts';
import type { ContainerConfig, Runtime } from '../runtime/types.ts';
import { emptyVolumesOf } from '../volume/io/empty-volumes.ts';
import { type Change, parseChanges } from './changes.ts';
import { absolutePath, baseName } from './container-path.ts';
import { parseImageSearch } from './image-search.ts';
import type { ContainerLayers } from './io/container-layers.ts';
import { syncContainerFiles } from './io/sync-files.ts';
import { type PathStat, parsePathStat } from './path-stat.ts';
import { MAX_SEARCHED_ENTRIES, summarizeWritten } from './written-files.ts';

const SEARCH_TIMEOUT_MS = 5_000;
const MAX_COMPARED_MOUNTS = 8;
const MAX_COMPARED_ENTRIES = 2_000;

export type ContainerFilesOptions = Readonly<{
  /** Reports whether a volume has only the files of its image. If omitted, every file counts as data. */
  isUnwritten?: ((volume: string) => Promise<boolean>) | undefined;
  runtime: Pick<Runtime, 'get' | 'withRoot'>;
  tool: FileTool;
  layers: Pick<ContainerLayers, 'directories' | 'user' | 'copyWritable'>;
}>;

/** Options for extracting an archive. */
export type UnpackOptions = Readonly<{
  /** Whether to reject replacing a directory with a non-directory, or the reverse. */
  keepKinds: boolean;
  /**
   * Whether to give all files to the container's configured user, if it has one, instead of the owners in the archive.
   */
  asUser: boolean;
}>;

/**
 * Accesses the files of running and stopped containers as their processes see them. Methods throw ShoalError
 * `not-found` for a missing path, `permission-denied` for a read-only destination, and `invalid-argument` for an
 * invalid path or archive.
 */
export class ContainerFiles {
  readonly #runtime: ContainerFilesOptions['runtime'];
  readonly #tool: FileTool;
  readonly #layers: ContainerFilesOptions['layers'];
  readonly #isUnwritten: ContainerFilesOptions['isUnwritten'];

  constructor({ runtime, tool, layers, isUnwritten }: ContainerFilesOptions) {
    this.#runtime = runtime;
    this.#tool = tool;
    this.#layers = layers;
    this.#isUnwritten = isUnwritten;
  }

  async stat(id: string, path: string, signal: AbortSignal): Promise<PathStat> {
    const whole = absolutePath(path);
    const text = await this.#runtime.withRoot(id, (root) =>
      this.#tool.read(['stat', root, whole], signal),
    );
    return parsePathStat(text.subarray(0, -1).toString());
  }

  /**
   * Returns a tar stream of the path, with entries under its base name. The caller must read it to the end or abort
   * `signal`.
   */
  async pack(
    id: string,
    path: string,
    signal: AbortSignal,
  ): Promise<{ stat: PathStat; tar: AsyncIterable<Uint8Array> }> {
    const whole = absolutePath(path);
    const name = baseName(whole);
    const args = (root: string) => ['pack', root, whole, name === '/' ? '' : name];
    return this.#stream(id, args, signal, async (output) => {
      const { head, rest } = await splitOnNul(output);
      return { stat: parsePathStat(head), tar: rest };
    });
  }

  /** Extracts a tar stream into a directory of the container. */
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

  /** Throws `invalid-argument` if the container does not have the user or group. Docker checks this when an exec is created. */
  async checkUser(config: ContainerConfig, user: string, signal: AbortSignal): Promise<void> {
    if (user === '') return;
    const pid = (await this.#runtime.get(config.id))?.state.pid;
    // A container that has just stopped is reported when the exec starts.
    if (pid)
      resolveUser(user, config.groups, await runningUserFiles(this.#tool, config, pid, signal));
  }

  /** Gives a container that has never run the files of an exited container of the same image. It can be repeated. */
  async copyWritten(fromId: string, toId: string, signal: AbortSignal): Promise<void> {
    await this.#layers.copyWritable(fromId, toId, signal);
  }

  /** Returns the container's changes relative to its image, with parents before their children. */
  async changes(id: string, signal: AbortSignal): Promise<Change[]> {
    const directories = await this.#layers.directories(id);
    return parseChanges((await this.#tool.read(['changes', ...directories], signal)).toString());
  }

  /** Returns the directories in which the container has written data outside its mounts. The work is bounded. */
  async written(id: string, signal: AbortSignal, readyAtMs = 0): Promise<WrittenFilesJson> {
    const container = await this.#runtime.get(id);
    if (container === undefined) throw new ShoalError('not-found', `No such container: ${id}`);
    const Volumes = container.config.mounts.flatMap((mount) =>
      mount.type === 'volume' && !mount.readOnly ? mount.target : [],
    );
    const limits = [String(MAX_SEARCHED_ENTRIES), SKIPPED_DIRECTORIES.join(':')];
    const args = ['written', ...limits, ...(await this.#layers.directories(id))];
    const output = await this.#search(args, signal);
    const EmptyVolumes = await emptyVolumesOf(container, signal, this.#isUnwritten);
    const { config, state } = container;
    const starts = [
      ...exitsOf(config.runs).map((exit) => exit.startedAtMs ?? 0),
      state.startedAtMs,
    ];
    // A client can have only the time at which a later run became ready.
    const firstReadyAtMs = Math.min(readyAtMs, config.runs?.firstReadyAtMs ?? readyAtMs);
    return {
      ...summarizeWritten(output, firstStartMs(container), firstReadyAtMs, starts),
      Volumes,
      ...(EmptyVolumes.length > 0 && { EmptyVolumes }),
    };
  }

  /** Compares the mounts of a container with the directories of its image that they cover. The work is bounded. */
  async hidden(id: string, signal: AbortSignal): Promise<HiddenFilesJson> {
    const config = (await this.#runtime.get(id))?.config;
    if (config === undefined) throw new ShoalError('not-found', `No such container: ${id}`);
    const layers = (await this.#layers.directories(id)).slice(1);
    const targets = [...config.mounts, ...config.files].map(({ target }) => absolutePath(target));
    const covering = config.mounts
      .filter(({ type }) => type === 'volume' || type === 'bind')
      .map(({ target }) => absolutePath(target))
      .flatMap((target) => {
        const inside = resolveDirectoryIn(layers, target);
        return inside ? { target, real: `/${inside}` } : [];
      })
      .slice(0, MAX_COMPARED_MOUNTS);
    if (covering.length === 0) return { Mounts: [] };
    const compare = async (root: string, { target, real }: (typeof covering)[number]) => {
      const inner = targets.filter((other) => other !== target && isWithin(target, other));
      const limits = [String(MAX_COMPARED_ENTRIES), [...SCRATCH_DIRECTORIES, ...inner].join(':')];
      const args = ['hidden', ...limits, root, real, ...layers];
      const { records, depth, isComplete } = parseImageSearch(await this.#search(args, signal));
      return {
        Target: target,
        HasWorkingDirectory: isWithin(target, config.workingDir || '/'),
        Files: records
          .map(({ path, value }) => ({ Path: target + path.slice(real.length), Version: value }))
          .filter(({ Path }) => !isScratchFile(Path) && !inner.some((one) => isWithin(one, Path))),
        ...(!isComplete && { SearchedDepth: depth }),
      };
    };
    return this.#runtime.withRoot(id, async (root) => ({
      Mounts: await Promise.all(covering.map((mount) => compare(root, mount))),
    }));
  }

  /** Runs a search of the helper binary. After a timeout, the output is empty, which is an incomplete result. */
  async #search(args: readonly string[], signal: AbortSignal): Promise<string> {
    const late = AbortSignal.timeout(SEARCH_TIMEOUT_MS);
    try {
      return (await this.#tool.read(args, AbortSignal.any([signal, late]))).toString();
    } catch (error) {
      if (late.aborted) return '';
      throw error;
    }
  }

  /**
   * Returns the root file system as a tar stream. It includes the files that mounts hide, but not the contents of the
   * mounts.
   */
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

  /**
   * Runs the helper binary in `native/file-tool` and returns the result of `open`. The container's root stays
   * mounted until all output has been read.
   */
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
    // Once the caller has the output stream, this rejection has no effect. Errors then surface at the end of the
    // stream.
    work.catch(opened.reject);
    return opened.promise;
  }
}

/** Converts a `not-found` error to Docker's message for a missing path. */
export function fileMissing(error: unknown, path: string, container: string): unknown {
  if (!isShoalError(error, 'not-found')) return error;
  const message = `Could not find the file ${path} in container ${container}`;
  return new ShoalError('not-found', message, { cause: error });
}
