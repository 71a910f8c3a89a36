import { createHash } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { type Draft, toolMount, viewOf } from './snapshots.ts';

/** The source of a copy, which is either a host directory or the overlay directories of a snapshot. */
export type Root = Readonly<{ folder: string }> | Readonly<{ layers: readonly string[] }>;

type Target = Pick<Draft, 'mounts'>;

/** Selects the files to copy. The patterns use Dockerfile syntax. */
export type FileSelection = Readonly<{
  patterns: readonly string[];
  keepParents: boolean;
  /** Patterns from a .dockerignore file, relative to the root. */
  ignore: readonly string[];
  /** `--exclude` patterns, relative to the copied path. */
  exclude: readonly string[];
}>;

export type CopyOptions = Readonly<{
  target: string;
  /** `UID:GID`, or '' to keep the owners of the source files. */
  owner: string;
  mode: string;
}>;

/**
 * Reads and writes the files of snapshots through the helper binary `shoal-files`. The helper mounts the snapshots in a
 * private mount namespace, so no mounts leak regardless of how it exits.
 */
export class LayerFiles {
  readonly #tool: FileTool;
  readonly #source: string;
  readonly #target: string;

  /** Mount points are created under `directory`. */
  constructor(tool: FileTool, directory: string) {
    this.#tool = tool;
    this.#source = join(directory, 'source');
    this.#target = join(directory, 'target');
    for (const path of [this.#source, this.#target]) mkdirSync(path, { recursive: true });
  }

  /**
   * Returns a digest of the paths, modes and contents of the selected files. It also covers their owners unless `owner`
   * overrides them.
   */
  async digest(
    root: Root,
    choice: FileSelection,
    owner: string,
    signal: AbortSignal,
  ): Promise<string> {
    const { mounts, path } = this.#resolveRoot(root);
    const args = [...mountArguments(mounts), 'copy', path, '', '/', owner, ''];
    const hash = createHash('sha256');
    for await (const part of this.#tool.start(args, signal, listOf(choice)).output)
      hash.update(part);
    return `sha256:${hash.digest('hex')}`;
  }

  /**
   * Copies the selected files into a writable snapshot. The callback `whileRunning` can read the copied files while
   * `shoal-files` unmounts the snapshot, which flushes them to disk.
   */
  async copy(
    root: Root,
    choice: FileSelection,
    draft: Target,
    options: CopyOptions,
    signal: AbortSignal,
    whileRunning?: () => Promise<unknown>,
  ): Promise<void> {
    const { mounts, path } = this.#resolveRoot(root);
    const { target, owner, mode } = options;
    const all = [...mounts, ...this.#into(draft)];
    const args = [...mountArguments(all), 'copy', path, this.#target, target, owner, mode];
    for await (const _ of this.#tool.start(args, signal, listOf(choice)).output)
      await whileRunning?.();
  }

  /** Creates a directory and any missing parents. `owner` is `UID:GID`. */
  async makeDirectory(
    draft: Target,
    path: string,
    owner: string,
    signal: AbortSignal,
  ): Promise<void> {
    await this.#tool.read(
      [...mountArguments(this.#into(draft)), 'folder', this.#target, path, owner],
      signal,
    );
  }

  /** Extracts an uncompressed archive. `owner` is `UID:GID`, or '' to keep the owners in the archive. */
  async unpack(
    tar: AsyncIterable<Uint8Array>,
    draft: Target,
    options: Readonly<{ target: string; owner: string }>,
    signal: AbortSignal,
  ): Promise<void> {
    const args = ['unpack', this.#target, options.target, '-', options.owner || '-'];
    await this.#tool.feed([...mountArguments(this.#into(draft)), ...args], tar, signal);
  }

  /** Reports whether an overlay layer directory contains whiteouts, which delete files of lower layers. */
  async deletes(directory: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#tool.read(['whiteouts', directory], signal)).length > 0;
  }

  /** Streams an overlay layer directory as an image layer. Timestamps later than `latestMs` are clamped to it. */
  layer(
    directory: string,
    signal: AbortSignal,
    latestMs?: number,
  ): AsyncGenerator<Uint8Array, void, void> {
    const latest = latestMs === undefined ? [] : [`${Math.floor(latestMs / 1000)}`];
    return coalesceChunks(this.#tool.start(['layer', directory, ...latest], signal).output);
  }

  /** Copies a layer directory into an empty one. */
  async clone(from: string, to: string, signal: AbortSignal): Promise<void> {
    await this.#tool.read(['clone', from, to], signal);
  }

  #resolveRoot(root: Root): { mounts: readonly string[]; path: string } {
    if ('folder' in root) return { mounts: [], path: root.folder };
    return { mounts: toolMount(viewOf(root.layers), this.#source), path: this.#source };
  }

  #into({ mounts }: Target): readonly string[] {
    return mounts.flatMap((mount) => toolMount(mount, this.#target));
  }
}

/**
 * Coalesces the stream into large chunks. The receiver acknowledges every chunk, and reading directly from a pipe would
 * yield 16 times as many chunks. Each chunk is valid only until the next one is requested.
 */
async function* coalesceChunks(
  source: AsyncGenerator<Uint8Array, void, void>,
): AsyncGenerator<Uint8Array, void, void> {
  const part = Buffer.allocUnsafe(CHUNK_BYTES);
  let used = 0;
  for await (const chunk of source) {
    for (let at = 0; at < chunk.length; ) {
      const bytes = Math.min(chunk.length - at, CHUNK_BYTES - used);
      part.set(chunk.subarray(at, at + bytes), used);
      used += bytes;
      at += bytes;
      if (used < CHUNK_BYTES) continue;
      yield part;
      used = 0;
    }
  }
  if (used > 0) yield part.subarray(0, used);
}

const CHUNK_BYTES = 1 << 20;
const MOUNT_ARGS = 5;

/** Returns the arguments that make the helper binary `shoal-files` set up these mounts before it runs its command. */
export function mountArguments(mounts: readonly string[]): readonly string[] {
  return ['in', `${mounts.length / MOUNT_ARGS}`, ...mounts];
}

/** Escapes wildcard characters such as `*` in a path. */
export function literal(path: string): string {
  return path.replace(/[*?[\\]/g, '\\$&');
}

function listOf({ patterns, keepParents, ignore, exclude }: FileSelection): string {
  const lines = [
    ...ignore.map((pattern) => `g${pattern}`),
    ...exclude.map((pattern) => `x${pattern}`),
    ...patterns.map((pattern) => `${keepParents ? 'p' : 's'}${pattern}`),
  ];
  return lines.map((line) => `${line}\0`).join('');
}
