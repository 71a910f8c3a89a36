import { lstatSync, readFileSync, readlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isShoalError } from '../../../../../shared/errors.ts';
import { SnapshotsService } from '../../../../../shared/gen/containerd/snapshots.ts';
import { loadAddon } from '../../../../../shared/io/addon.ts';
import { hangableMounts, hangableMountsIn } from '../../../../../shared/io/file-systems.ts';
import { lruCache } from '../../../../../shared/lru-cache.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import { layerDirectories } from '../../../../host/containerd/io/snapshot-files.ts';
import type { FileTool } from '../../../../host/file-tool/io/file-tool.ts';
import { hostSources } from '../../mounts/io/container-root.ts';
import { readBeneath } from '../../mounts/io/open-beneath.ts';
import type { ContainerConfig } from '../../types.ts';
import type { UserFiles } from '../user.ts';

const MAX_CACHED = 64;
const MAX_FILE_BYTES = 1 << 20;
const MAX_LINKS = 16;

/** Reads /etc/passwd and /etc/group from image snapshots and caches them by chain ID. */
export class ImageUserFiles {
  readonly #client: ContainerdClient;
  readonly #snapshotter: string;
  readonly #byChain = lruCache<Promise<UserFiles>>(MAX_CACHED);

  constructor(client: ContainerdClient, snapshotter: string) {
    this.#client = client;
    this.#snapshotter = snapshotter;
  }

  get(chainId: string): Promise<UserFiles> {
    if (chainId === '') return Promise.resolve({ passwd: '', group: '' });
    const known = this.#byChain.get(chainId);
    if (known !== undefined) return known;
    const read = this.#read(chainId);
    this.#byChain.set(chainId, read);
    read.catch(() => this.#byChain.delete(chainId));
    return read;
  }

  async #read(chainId: string): Promise<UserFiles> {
    const snapshotter = this.#snapshotter;
    const key = `shoal-users ${chainId}`;
    const view = {
      snapshotter,
      key,
      parent: chainId,
      // Without this label, containerd could garbage collect the snapshot view before its files are read.
      labels: { 'containerd.io/gc.root': 'reading user files' },
    };
    const { mounts } = await this.#client.call(SnapshotsService.view, view).catch((error) => {
      // If the snapshot view already exists, it is left over from a shoald process that crashed. Reuse it.
      if (!isShoalError(error, 'already-exists')) throw error;
      return this.#client.call(SnapshotsService.mounts, { snapshotter, key });
    });
    try {
      return readUserFiles(layerDirectories(mounts));
    } finally {
      await this.#client.call(SnapshotsService.remove, { snapshotter, key });
    }
  }
}

export function readUserFiles(layers: readonly string[]): UserFiles {
  return { passwd: readIn(layers, '/etc/passwd'), group: readIn(layers, '/etc/group') };
}

/** Reads the user files of a running container. This is safe even if the container modifies the paths concurrently. */
export async function runningUserFiles(
  tool: FileTool,
  config: Pick<ContainerConfig, 'mounts'>,
  pid: number,
  signal: AbortSignal,
): Promise<UserFiles> {
  const paths = ['/etc/passwd', '/etc/group'];
  const sources = hostSources(config);
  // The container keeps a mount that the host has unmounted, so only its own mount table is reliable.
  const risks = sources.length > 0 && hasHangableMounts(pid) ? sources : [];
  const [passwd = '', group = ''] = await readTexts(
    tool,
    risks,
    `/proc/${pid}/root`,
    paths,
    signal,
  );
  return { passwd, group };
}

function hasHangableMounts(pid: number): boolean {
  try {
    return hangableMounts(pid).length > 0;
  } catch {
    return false; // The process has exited, so its files cannot be opened either.
  }
}

/**
 * Returns the text of the file that a bind, volume, config or secret puts at /etc/passwd, or undefined if there is none. `files` are the
 * host paths of `config.files`.
 */
export async function mountedPasswd(
  tool: FileTool,
  config: Pick<ContainerConfig, 'mounts' | 'files'>,
  files: readonly string[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const sources = new Map([
    ...config.mounts.map(
      (mount) => [resolve('/', mount.target), 'source' in mount ? mount.source : ''] as const,
    ),
    ...config.files.map(({ target }, index) => [resolve('/', target), files[index]] as const),
  ]);
  const [file, directory] = [sources.get('/etc/passwd'), sources.get('/etc')];
  const source = file || directory;
  if (!source) return undefined;
  const risks = hangableMountsIn(source).length > 0 ? [source] : [];
  const [root, path] = file ? ['/', file] : [source, 'passwd'];
  return (await readTexts(tool, risks, root, [path], signal))[0];
}

/** Reads files below `root`. A child process reads them if a symlink could lead to `risks`, host paths that can hang. */
async function readTexts(
  tool: FileTool,
  risks: readonly string[],
  root: string,
  paths: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  if (risks.length > 0) {
    const args = ['read', root, String(MAX_FILE_BYTES), ...paths];
    return (await tool.readAt(join(root, paths[0] ?? ''), args, signal)).split('\0');
  }
  return paths.map((path) => readBeneath(root, path, MAX_FILE_BYTES));
}

/** Reads a file from the union of `layers`. Returns an empty string if it does not exist. */
function readIn(layers: readonly string[], path: string): string {
  const found = follow(layers, path);
  return found?.kind === 'file' && found.sizeBytes <= MAX_FILE_BYTES
    ? readFileSync(found.path, 'utf8')
    : '';
}

/**
 * Resolves the symlinks in a directory path within the union of `layers`. Returns undefined if there is no such
 * directory.
 */
export function resolveDirectoryIn(layers: readonly string[], path: string): string | undefined {
  const found = follow(layers, path);
  return found?.kind === 'folder' ? found.inside : undefined;
}

/** Like `resolveDirectoryIn`, but also accepts a file. */
export function resolvePathIn(layers: readonly string[], path: string): string | undefined {
  return follow(layers, path)?.inside;
}

/**
 * Resolves a path in the union of `layers`, one component at a time, so that an absolute symlink cannot escape to the
 * host.
 */
function follow(layers: readonly string[], path: string): (Found & { inside: string }) | undefined {
  let left = path.split('/').filter(Boolean);
  let done: Readonly<{ name: string; merged: readonly string[] }>[] = [];
  let links = 0;
  while (left.length > 0) {
    const [name = '', ...rest] = left;
    left = rest;
    if (name === '.') continue;
    if (name === '..') {
      done.pop();
      continue;
    }
    const inside = [...done.map((parent) => parent.name), name].join('/');
    const found = find(done.at(-1)?.merged ?? layers, name);
    if (found === undefined) return undefined;
    if (found.kind === 'link') {
      links += 1;
      if (links > MAX_LINKS) return undefined;
      const target = readlinkSync(found.path);
      if (target.startsWith('/')) done = [];
      left = [...target.split('/').filter(Boolean), ...left];
      continue;
    }
    if (left.length === 0) return { ...found, inside };
    if (found.kind !== 'folder') return undefined;
    done.push({ name, merged: found.merged });
  }
  return undefined;
}

type Found =
  | Readonly<{ kind: 'file'; path: string; sizeBytes: number }>
  | Readonly<{ kind: 'link'; path: string }>
  | Readonly<{ kind: 'folder'; merged: readonly string[] }>;

/**
 * Looks up an entry of a directory, given the paths of that directory in the layers that it consists of. Any other file
 * type than a directory hides the lower layers, so the kernel never follows a symlink in a parent.
 */
function find(directories: readonly string[], name: string): Found | undefined {
  const merged: string[] = [];
  for (const directory of directories) {
    const path = join(directory, name);
    const stat = lstatSync(path, { throwIfNoEntry: false });
    if (stat === undefined) continue;
    if (stat.isDirectory()) {
      merged.push(path);
      if (directory === directories.at(-1) || isOpaque(path)) break;
      continue;
    }
    if (merged.length > 0) break;
    if (stat.isSymbolicLink()) return { kind: 'link', path };
    if (stat.isFile()) return { kind: 'file', path, sizeBytes: stat.size };
    return undefined; // A whiteout (character device 0:0) or another special file.
  }
  return merged.length > 0 ? { kind: 'folder', merged } : undefined;
}

/** Reports whether a directory replaces the directories of the lower layers. Node cannot read extended attributes. */
function isOpaque(path: string): boolean {
  return loadAddon<{ isOpaque(path: string): number }>().isOpaque(path) === 1;
}
