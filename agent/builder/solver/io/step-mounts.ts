import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { unreachable } from '../../../../shared/unreachable.ts';
import { resolvePathIn } from '../../../containers/runtime/spec/io/user-files.ts';
import type { OciMount } from '../../../containers/runtime/spec/oci.ts';
import { orMissing } from '../../errors.ts';
import type { FilesFrom, RunMount, RunStep } from '../../plan-types.ts';
import type { StepWork } from '../types.ts';
import type { CacheMounts } from './cache-mounts.ts';
import { emptyDirectory } from './empty-directory.ts';
import { type LayerFiles, literal, type Root } from './layer-files.ts';
import { toolMount, viewOf } from './snapshots.ts';
import type { StepMounts } from './step-runtime.ts';

/** Returns the files that a mount reads, and the .dockerignore patterns that apply to them. */
type RootOf = (from: FilesFrom, path: string) => Promise<MountSource>;
type MountSource = Readonly<{ root: Root; ignore: readonly string[] }>;
type OfKind<Kind extends RunMount['kind']> = Extract<RunMount, { kind: Kind }>;

/** The mounts and environment variables collected for one command. */
type CollectedMounts = { outside: string[]; inside: OciMount[]; env: string[] };

const UNCHANGED = { target: '/', owner: '', mode: '' };

/** Sets up the mounts of `RUN --mount` and cleans them up after the command. */
export class StepMounter {
  readonly #caches: CacheMounts;
  readonly #files: LayerFiles;
  readonly #directory: string;

  /** `directory` is an on-disk directory for the files of bind mounts, which are discarded after the command. */
  constructor(caches: CacheMounts, files: LayerFiles, directory: string) {
    this.#caches = caches;
    this.#files = files;
    this.#directory = directory;
    emptyDirectory(directory);
  }

  async use<T>(
    step: RunStep,
    work: StepWork,
    rootOf: RootOf,
    run: (createMounts: (directory: string) => Promise<StepMounts>) => Promise<T>,
  ): Promise<T> {
    await using cleanup = new AsyncDisposableStack();
    return await run(async (directory) => {
      const collected: CollectedMounts = { outside: [], inside: [], env: [] };
      for (const [index, mount] of step.mounts.entries()) {
        await this.#prepare(mount, join(directory, `mount-${index}`), {
          made: collected,
          work,
          rootOf,
          cleanup,
        });
      }
      for (const [index, { path, content }] of step.scripts.entries()) {
        const file = join(directory, `script-${index}`);
        writeFileSync(file, content, { mode: 0o755 });
        collected.inside.push(bind(file, path, true));
      }
      collected.inside.sort((a, b) => depth(a.destination) - depth(b.destination));
      return collected;
    });
  }

  async #prepare(
    mount: RunMount,
    hostPath: string,
    to: Readonly<{
      made: CollectedMounts;
      work: StepWork;
      rootOf: RootOf;
      cleanup: AsyncDisposableStack;
    }>,
  ): Promise<void> {
    const { made, work, rootOf, cleanup } = to;
    switch (mount.kind) {
      case 'bind': {
        const source = await rootOf(mount.from, mount.source);
        return this.#bind(mount, hostPath, source, made, cleanup, work.signal);
      }
      case 'cache': {
        const fill = async (directory: string) => {
          if (mount.from === undefined) return;
          const draft = { mounts: [writable(directory)] };
          const { root, ignore } = await rootOf(mount.from, mount.source);
          const choice = { patterns: [mount.source], keepParents: false, ignore, exclude: [] };
          await this.#files.copy(root, choice, draft, UNCHANGED, work.signal);
        };
        const cache = await this.#caches.acquire(mount, fill, work.signal);
        cleanup.defer(cache.release);
        made.inside.push(bind(cache.folder, mount.target, mount.isReadOnly));
        return;
      }
      case 'tmpfs': {
        const size = mount.sizeBytes === undefined ? [] : [`size=${mount.sizeBytes}`];
        const options = ['nosuid', 'nodev', 'mode=1777', ...size];
        made.inside.push({ destination: mount.target, type: 'tmpfs', source: 'tmpfs', options });
        return;
      }
      case 'secret':
        return secret(mount, hostPath, work, made);
      case 'ssh':
        return ssh(mount, work, made);
      default:
        return unreachable(mount);
    }
  }

  /** Copies `path` without its ignored files, which an archive or a Git repository still contains. Returns the new root. */
  async #withoutIgnored(
    { root, ignore }: MountSource,
    path: string,
    cleanup: AsyncDisposableStack,
    signal: AbortSignal,
  ): Promise<string> {
    const directory = mkdtempSync(join(this.#directory, 'context-'));
    cleanup.defer(() => rm(directory, { recursive: true, force: true }));
    chmodSync(directory, 0o755);
    const choice = { patterns: [literal(path) || '.'], keepParents: true, ignore, exclude: [] };
    await this.#files.copy(root, choice, { mounts: [writable(directory)] }, UNCHANGED, signal);
    return directory;
  }

  async #bind(
    { source, target, isWritable }: OfKind<'bind'>,
    hostPath: string,
    from: MountSource,
    collected: CollectedMounts,
    cleanup: AsyncDisposableStack,
    signal: AbortSignal,
  ): Promise<void> {
    const all = 'folder' in from.root ? [from.root.folder] : from.root.layers;
    const isWhole = source.split('/').every((part) => part === '' || part === '.');
    const inside = isWhole ? '' : resolvePathIn(all, source);
    if (inside === undefined) throw new ShoalError('invalid-argument', `"${source}": not found`);
    const layers =
      from.ignore.length === 0 ? all : [await this.#withoutIgnored(from, inside, cleanup, signal)];
    mkdirSync(hostPath);
    if (!isWritable) collected.outside.push(...toolMount(viewOf(layers), hostPath));
    else {
      const own = mkdtempSync(join(this.#directory, 'written-'));
      cleanup.defer(async () => rmSync(own, { recursive: true, force: true }));
      for (const name of ['upper', 'work', 'empty']) mkdirSync(join(own, name));
      const lower = layers.length === 0 ? [join(own, 'empty')] : layers;
      const options = [
        `lowerdir=${lower.join(':')}`,
        `upperdir=${join(own, 'upper')}`,
        `workdir=${join(own, 'work')}`,
      ];
      collected.outside.push('/', 'overlay', 'overlay', options.join(','), hostPath);
    }
    collected.inside.push(bind(join(hostPath, inside), target, !isWritable));
  }
}

async function secret(
  { id, target, env, isRequired, mode, uid, gid }: OfKind<'secret'>,
  hostPath: string,
  { request, signal }: StepWork,
  collected: CollectedMounts,
): Promise<void> {
  const value = await orMissing(request.client.secret(id, signal));
  if (value === undefined) {
    if (isRequired)
      throw new ShoalError(
        'invalid-argument',
        `secret ${id}: not found: build with buildx and --secret id=${id},src=FILE, or list it under build.secrets in the Compose file`,
      );
    return;
  }
  if (env !== undefined) collected.env.push(`${env}=${Buffer.from(value)}`);
  if (target === undefined) return;
  writeFileSync(hostPath, value, { mode: 0o600 });
  chownSync(hostPath, uid, gid);
  chmodSync(hostPath, mode);
  collected.inside.push(bind(hostPath, target, true));
}

async function ssh(
  { id, target, isRequired, mode, uid, gid }: OfKind<'ssh'>,
  { request, signal }: StepWork,
  collected: CollectedMounts,
): Promise<void> {
  const path = await orMissing(request.client.sshSocket(id, signal));
  if (path === undefined) {
    if (isRequired)
      throw new ShoalError(
        'invalid-argument',
        `no SSH key "${id}" forwarded from the client: build with buildx and --ssh ${id}`,
      );
    return;
  }
  chownSync(path, uid, gid);
  chmodSync(path, mode);
  collected.inside.push(bind(path, target, false));
  collected.env.push(`SSH_AUTH_SOCK=${target}`);
}

function bind(source: string, destination: string, isReadOnly: boolean): OciMount {
  const options = ['rbind', 'rprivate', 'nosuid', 'nodev', ...(isReadOnly ? ['ro'] : [])];
  return { destination, type: 'bind', source, options };
}

function writable(source: string) {
  return { type: 'bind', source, target: '', options: ['rw', 'rbind'] };
}

function depth(path: string): number {
  return path.split('/').filter(Boolean).length;
}
