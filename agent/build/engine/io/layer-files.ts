import { createHash } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { FileTool } from '../../../file-tool/io/file-tool.ts';
import { type Draft, toolMount, viewOf } from './snapshots.ts';

/** Files to copy from: a folder of this host, or the folders whose union a snapshot is. */
export type Root = Readonly<{ folder: string }> | Readonly<{ layers: readonly string[] }>;

/** What is copied of them; patterns as the Dockerfile has them. */
export type Choice = Readonly<{
  patterns: readonly string[];
  keepParents: boolean;
  /** Relative to the root: lines of a .dockerignore file. */
  ignore: readonly string[];
  /** Relative to what is copied. */
  exclude: readonly string[];
}>;

export type CopyOptions = Readonly<{
  target: string;
  /** `UID:GID`; '' for that of the files. */
  owner: string;
  mode: string;
}>;

/**
 * Files of snapshots, read and written by the file tool: it mounts them where nobody else sees them, so nothing stays
 * mounted however it ends.
 */
export class LayerFiles {
  readonly #tool: FileTool;
  readonly #source: string;
  readonly #target: string;

  /** `folder`: for mount points. */
  constructor(tool: FileTool, folder: string) {
    this.#tool = tool;
    this.#source = join(folder, 'source');
    this.#target = join(folder, 'target');
    for (const path of [this.#source, this.#target]) mkdirSync(path, { recursive: true });
  }

  /** Stands for the chosen files: their paths, modes and contents, and their owners unless `owner` replaces them. */
  async digest(root: Root, choice: Choice, owner: string, signal: AbortSignal): Promise<string> {
    const { mounts, path } = this.#from(root);
    const args = [...within(mounts), 'copy', path, '', '/', owner, ''];
    const hash = createHash('sha256');
    for await (const part of this.#tool.start(args, signal, listOf(choice)).output)
      hash.update(part);
    return `sha256:${hash.digest('hex')}`;
  }

  /** `meanwhile` may read the copied files while the end of the tool's mount writes them through to the disk. */
  async copy(
    root: Root,
    choice: Choice,
    draft: Draft,
    options: CopyOptions,
    signal: AbortSignal,
    meanwhile?: () => Promise<unknown>,
  ): Promise<void> {
    const { mounts, path } = this.#from(root);
    const { target, owner, mode } = options;
    const all = [...mounts, ...this.#into(draft)];
    const args = [...within(all), 'copy', path, this.#target, target, owner, mode];
    for await (const _ of this.#tool.start(args, signal, listOf(choice)).output)
      await meanwhile?.();
  }

  /** Made where it is missing, with all above it. `owner`: `UID:GID`. */
  async makeFolder(draft: Draft, path: string, owner: string, signal: AbortSignal): Promise<void> {
    await this.#tool.read(
      [...within(this.#into(draft)), 'folder', this.#target, path, owner],
      signal,
    );
  }

  /** Extracts an uncompressed archive. `owner`: `UID:GID`, or '' for that of the files. */
  async unpack(
    tar: AsyncIterable<Uint8Array>,
    draft: Draft,
    options: Readonly<{ target: string; owner: string }>,
    signal: AbortSignal,
  ): Promise<void> {
    const args = ['unpack', this.#target, options.target, '-', options.owner || '-'];
    await this.#tool.feed([...within(this.#into(draft)), ...args], tar, signal);
  }

  /** Whether a folder, as a layer of an overlay, deletes something of those below. */
  async deletes(folder: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#tool.read(['whiteouts', folder], signal)).length > 0;
  }

  /** The layer that a folder is in an overlay, as images have it. Newer files than `latestMs` get that time. */
  layer(
    folder: string,
    signal: AbortSignal,
    latestMs?: number,
  ): AsyncGenerator<Uint8Array, void, void> {
    const latest = latestMs === undefined ? [] : [`${Math.floor(latestMs / 1000)}`];
    return inLargeParts(this.#tool.start(['layer', folder, ...latest], signal).output);
  }

  /** Fills an empty layer with a copy of another. */
  async clone(from: string, to: string, signal: AbortSignal): Promise<void> {
    await this.#tool.read(['clone', from, to], signal);
  }

  #from(root: Root): { mounts: readonly string[]; path: string } {
    if ('folder' in root) return { mounts: [], path: root.folder };
    return { mounts: toolMount(viewOf(root.layers), this.#source), path: this.#source };
  }

  #into({ mounts }: Draft): readonly string[] {
    return mounts.flatMap((mount) => toolMount(mount, this.#target));
  }
}

/** Whoever takes it answers each part: pipes alone would give 16 times as many. Each part is valid until the next is asked for. */
async function* inLargeParts(
  source: AsyncGenerator<Uint8Array, void, void>,
): AsyncGenerator<Uint8Array, void, void> {
  const part = Buffer.allocUnsafe(PART_BYTES);
  let used = 0;
  for await (const chunk of source) {
    for (let at = 0; at < chunk.length; ) {
      const bytes = Math.min(chunk.length - at, PART_BYTES - used);
      part.set(chunk.subarray(at, at + bytes), used);
      used += bytes;
      at += bytes;
      if (used < PART_BYTES) continue;
      yield part;
      used = 0;
    }
  }
  if (used > 0) yield part.subarray(0, used);
}

const PART_BYTES = 1 << 20;
const MOUNT_ARGS = 5;

/** For the tool to work with these mounts. */
export function within(mounts: readonly string[]): readonly string[] {
  return ['in', `${mounts.length / MOUNT_ARGS}`, ...mounts];
}

function listOf({ patterns, keepParents, ignore, exclude }: Choice): string {
  const lines = [
    ...ignore.map((pattern) => `g${pattern}`),
    ...exclude.map((pattern) => `x${pattern}`),
    ...patterns.map((pattern) => `${keepParents ? 'p' : 's'}${pattern}`),
  ];
  return lines.map((line) => `${line}\0`).join('');
}
