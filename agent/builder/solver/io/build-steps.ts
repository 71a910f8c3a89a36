import {
  createReadStream,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { IgnoreRules, ignorePatterns } from '../../../../shared/docker/dockerignore.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import type { Random } from '../../../../shared/random.ts';
import { unreachable } from '../../../../shared/unreachable.ts';
import { readUserFiles, resolvePathIn } from '../../../containers/runtime/spec/io/user-files.ts';
import { decompressed } from '../../../image/io/decompress.ts';
import { sha256 } from '../../../image/io/digest.ts';
import type { CopySource, CopyStep, FilesFrom, Step } from '../../plan-types.ts';
import type { BuildRequest, ContextFiles } from '../../types.ts';
import { CommandFailedError } from '../command-failed.ts';
import { importKey } from '../imported-steps.ts';
import { type StepKey, stepKey } from '../keys.ts';
import { hasWildcards, matchesName } from '../name-pattern.ts';
import { ownerIds } from '../owner.ts';
import { networkOf } from '../run-config.ts';
import type { Steps } from '../solver.ts';
import type { StepCache } from '../step-cache.ts';
import {
  type CopyInput,
  type Files,
  type KeyInputs,
  type MountInput,
  NO_FILES,
  type StepWork,
} from '../types.ts';
import { emptyDirectory } from './empty-directory.ts';
import type { ImageLayers } from './image-layers.ts';
import {
  type CopyOptions,
  type FileSelection,
  type LayerFiles,
  literal,
  type Root,
} from './layer-files.ts';
import type { RemoteSources } from './remote-files.ts';
import { type BuildSnapshots, type Draft, isChain } from './snapshots.ts';
import type { StepMounter } from './step-mounts.ts';
import type { StepRuntime } from './step-runtime.ts';
import { isTarFile } from './tar-file.ts';

export type BuildStepsDeps = Readonly<{
  snapshots: BuildSnapshots;
  cache: StepCache;
  files: LayerFiles;
  layers: ImageLayers;
  runtime: StepRuntime;
  mounts: StepMounter;
  remote: RemoteSources;
  /** Runs work that writes snapshots and layers, and aborts it before the disk becomes too full. */
  whileSpaceIsFree<T>(signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T>;
  /** On-disk directory for the exclusive use of `BuildSteps`. */
  folder: string;
  random: Random;
}>;

type Inputs = Omit<StepWork, 'onOutput'>;
/** Creates the image layer for a writable snapshot whose files are complete. Further calls do nothing. */
type CreateLayer = () => Promise<void>;
type FileSource = Extract<CopySource, { kind: 'files' }>;

/** Owner of files copied from a context. The client's user ids have no meaning in the image. */
const ROOT_OWNER = '0:0';
const MAX_DIGESTS = 1_000;

/** Executes build steps, each in its own snapshot. */
export class BuildSteps implements Steps {
  readonly #deps: BuildStepsDeps;
  /** Cached digests of COPY sources. */
  readonly #digests = lruCache<string>(MAX_DIGESTS);

  constructor(deps: BuildStepsDeps) {
    this.#deps = deps;
    // Remove files left by a process that was killed.
    emptyDirectory(deps.folder);
  }

  async key(step: Step, work: Inputs): Promise<StepKey> {
    return stepKey(work.base.id, await this.#inputs(step, work), work.request.owner);
  }

  async find(step: Step, key: StepKey, work: StepWork): Promise<Files | undefined> {
    const { cache, snapshots } = this.#deps;
    const { base, imported, signal } = work;
    const found = cache.find(key.text);
    if (found !== undefined || imported.size === 0) return found;
    // An imported cache can also identify a step's locally built base by its chain ID, once that base has been part of
    // an image.
    const chain = cache.byId(base.id)?.snapshot ?? '';
    const other =
      imported.get(importKey(base.id, key.inputs)) ?? imported.get(importKey(chain, key.inputs));
    if (other === undefined) return undefined;
    const { chainId, createdMs, layer } = other;
    if (other.fetch !== undefined && !(await other.fetch(snapshots.lease, signal)))
      return undefined;
    await snapshots.hold(chainId);
    const { title: description } = step;
    const { text, inputs } = key;
    return cache.add({
      key: text,
      inputs,
      id: chainId,
      base: base.id,
      snapshot: chainId,
      description,
      createdMs,
      layer,
    });
  }

  run(step: Step, key: StepKey, work: StepWork): Promise<Files> {
    return this.#deps.whileSpaceIsFree(work.signal, (signal) =>
      this.#run(step, key, { ...work, signal }),
    );
  }

  async #run(step: Step, key: StepKey, work: StepWork): Promise<Files> {
    if (step.work.kind === 'copy' && isIndependentOfBase(step.work) && work.base.snapshot !== '') {
      return this.#runLinked(step, key, work);
    }
    return this.#createSnapshot(step, key, work, (draft, seal) =>
      this.#work(step, draft, work, seal),
    );
  }

  /**
   * Runs `COPY --link`. The layer does not depend on its base, so it is built separately and then copied on top of the
   * base.
   */
  async #runLinked(step: Step, key: StepKey, work: StepWork): Promise<Files> {
    const { snapshots, cache, files } = this.#deps;
    const standaloneWork = { ...work, base: NO_FILES, isLayer: false };
    const ownKey = await this.key(step, standaloneWork);
    const own =
      (!step.ignoresCache && cache.find(ownKey.text)) ||
      (await this.#run(step, ownKey, standaloneWork));
    const [from = ''] = await snapshots.directories(own.snapshot);
    return this.#createSnapshot(step, key, work, ({ folders: [to = ''] }) =>
      files.clone(from, to, work.signal),
    );
  }

  /**
   * Creates the snapshot of a step and adds it to the cache. Snapshots cannot be renamed, so one that will become a
   * layer is committed under its chain ID immediately, which saves a copy.
   */
  async #createSnapshot(
    step: Step,
    { text, inputs }: StepKey,
    { base, isLayer, signal }: StepWork,
    fill: (draft: Draft, seal: CreateLayer) => Promise<void>,
  ): Promise<Files> {
    const { snapshots, layers, cache, random } = this.#deps;
    let sealed: Awaited<ReturnType<ImageLayers['createLayer']>> | undefined;
    const snapshot = await snapshots.create(base.snapshot, async (draft) => {
      const seal = async () => {
        signal.throwIfAborted();
        if (isLayer && isChain(base.snapshot))
          sealed ??= await layers.createLayer(draft, base.snapshot, signal);
      };
      await fill(draft, seal);
      await seal();
      return sealed?.name;
    });
    const id = `sha256:${newHexId(random)}`;
    const description = step.title;
    return cache.add({
      key: text,
      inputs,
      id,
      base: base.id,
      snapshot,
      description,
      ...(sealed && { layer: sealed.layer }),
    });
  }

  async #inputs({ work: step }: Step, work: Inputs): Promise<KeyInputs> {
    switch (step.kind) {
      case 'folder':
        return { kind: 'folder', step };
      case 'run': {
        const mounts = await Promise.all(
          step.mounts.map(async (mount): Promise<MountInput> => {
            if (mount.kind !== 'bind') return { mount, digest: '' };
            return { mount, digest: await this.#bindMountInput(mount.from, mount.source, work) };
          }),
        );
        return { kind: 'run', step, mounts, network: networkOf(step, work.request) };
      }
      case 'copy': {
        const { target, owner, mode, isLinked, keepParents } = step;
        const inputs = await Promise.all(
          step.sources.map(async (source): Promise<CopyInput> => {
            return { source, digest: await this.#digest(step, source, work) };
          }),
        );
        return { kind: 'copy', target, owner, mode, isLinked, keepParents, inputs };
      }
      default:
        return unreachable(step);
    }
  }

  /**
   * Returns a bind mount's contribution to a step's cache key. A build context is identified by its content, and a
   * stage or image by its id.
   */
  async #bindMountInput(from: FilesFrom, path: string, work: Inputs): Promise<string> {
    const source = await work.sources(from);
    if (source.kind === 'files') return `${source.files.id} ${path}`;
    const root = await this.#rootOf(from, [path], work);
    const choice = {
      patterns: [path],
      keepParents: false,
      ignore: ignoreOf(from, work.request),
      exclude: [],
    };
    return this.#deps.files.digest(root, choice, ROOT_OWNER, work.signal);
  }

  async #digest(step: CopyStep, source: CopySource, work: Inputs): Promise<string> {
    switch (source.kind) {
      case 'text':
        return sha256(JSON.stringify([source.name, source.content]));
      case 'files': {
        const root = await this.#rootOf(source.from, [source.pattern], work);
        const owner = step.owner !== '' || source.from.kind === 'context' ? ROOT_OWNER : '';
        const choice = choiceOf(step, source, work.request);
        const digest = () => this.#deps.files.digest(root, choice, owner, work.signal);
        const from = await work.sources(source.from);
        const id =
          from.kind === 'files' ? from.files.id : contextFiles(from.name, work.request).version;
        if (id === undefined) return digest();
        const key = JSON.stringify([id, choice, owner]);
        const found = this.#digests.get(key) ?? (await digest());
        this.#digests.set(key, found);
        return found;
      }
      case 'git':
      case 'url':
        return this.#deps.remote.digest(source, work.request, work.signal);
      default:
        return unreachable(source);
    }
  }

  async #rootOf(from: FilesFrom, paths: readonly string[], work: Inputs): Promise<Root> {
    const source = await work.sources(from);
    if (source.kind === 'files') {
      return { layers: await this.#deps.snapshots.directories(source.files.snapshot) };
    }
    return { folder: await contextFiles(source.name, work.request).directory(paths, work.signal) };
  }

  async #work(
    { work: step }: Step,
    draft: Draft,
    work: StepWork,
    seal: CreateLayer,
  ): Promise<void> {
    const { files } = this.#deps;
    switch (step.kind) {
      case 'folder': {
        const owner = ownerIds(step.user, readUserFiles(draft.folders));
        await files.makeDirectory(draft, step.path, owner || ROOT_OWNER, work.signal);
        return;
      }
      case 'copy':
        for (const [i, source] of step.sources.entries()) {
          await this.#copy(
            step,
            source,
            draft,
            work,
            i === step.sources.length - 1 ? seal : undefined,
          );
        }
        return;
      case 'run': {
        const { mounts, runtime } = this.#deps;
        const code = await mounts.use(
          step,
          work,
          async (from, path) => ({
            root: await this.#rootOf(from, [path], work),
            ignore: ignoreOf(from, work.request),
          }),
          (createMounts) =>
            runtime.run(step, work.request, draft, createMounts, work.onOutput, work.signal),
        );
        if (code !== 0) throw new CommandFailedError(step.args, code);
        return;
      }
      default:
        unreachable(step);
    }
  }

  async #copy(
    step: CopyStep,
    source: CopySource,
    draft: Draft,
    work: StepWork,
    seal: CreateLayer | undefined,
  ): Promise<void> {
    const { files, folder } = this.#deps;
    const isOfContext = source.kind !== 'files' || source.from.kind === 'context';
    const requested = ownerIds(step.owner, readUserFiles(draft.folders));
    const owner = requested || (isOfContext ? ROOT_OWNER : '');
    const options = { target: step.target, owner, mode: step.mode };
    const plain = { keepParents: false, ignore: [], exclude: [] };
    if (source.kind === 'files') {
      const root = await this.#rootOf(source.from, [source.pattern], work);
      const choice = choiceOf(step, source, work.request);
      if (source.unpack && 'folder' in root) {
        await this.#unpack(
          root.folder,
          choice,
          draft,
          { ...options, owner: requested },
          work.signal,
        );
      } else await files.copy(root, choice, draft, options, work.signal, seal);
      return;
    }
    if (source.kind !== 'text') {
      const remote = await this.#deps.remote.get(source, work.request, work.signal);
      const choice = { ...plain, patterns: [literal(remote.pattern)] };
      if (source.kind === 'url' && source.unpack) {
        await this.#unpack(
          remote.folder,
          choice,
          draft,
          { ...options, owner: requested },
          work.signal,
        );
      } else await files.copy(remote, choice, draft, options, work.signal);
      return;
    }
    const own = mkdtempSync(join(folder, 'text-'));
    try {
      writeFileSync(join(own, source.name), source.content, { mode: 0o644 });
      const choice = { ...plain, patterns: [literal(source.name)] };
      await files.copy({ folder: own }, choice, draft, options, work.signal);
    } finally {
      rmSync(own, { recursive: true, force: true });
    }
  }

  /**
   * Implements ADD, which extracts archives and copies other files. Without `--chown`, only extracted files keep their
   * owners.
   */
  async #unpack(
    directory: string,
    choice: FileSelection,
    draft: Draft,
    { target, owner, mode }: CopyOptions,
    signal: AbortSignal,
  ): Promise<void> {
    const { files } = this.#deps;
    const options = { target, mode, owner: owner || ROOT_OWNER };
    const [ignored, excluded] = [new IgnoreRules(choice.ignore), new IgnoreRules(choice.exclude)];
    const [pattern = ''] = choice.patterns;
    const matches = hasWildcards(pattern) ? namesBy(directory, pattern) : [pattern];
    const archives: string[] = [];
    for (const match of matches) {
      const isWanted = !ignored.isIgnored(match) && !excluded.isIgnored(basename(match));
      if (isWanted && (await isArchive(directory, match))) archives.push(match);
    }
    if (archives.length === 0) {
      await files.copy({ folder: directory }, choice, draft, options, signal);
      return;
    }
    for (const match of matches) {
      const resolved = resolvePathIn([directory], match);
      if (resolved === undefined || !archives.includes(match)) {
        await files
          .copy(
            { folder: directory },
            { ...choice, patterns: [literal(match)] },
            draft,
            options,
            signal,
          )
          .catch((error: unknown) => {
            // The wildcard matched a file that .dockerignore excludes.
            if (!isShoalError(error, 'not-found') || !ignored.isIgnored(match)) throw error;
          });
        continue;
      }
      await files.makeDirectory(draft, target, options.owner, signal);
      const tar = decompressed(createReadStream(join(directory, resolved)));
      await files.unpack(tar, draft, { target, owner }, signal);
    }
  }
}

/**
 * Reports whether a `COPY --link` can be built without the base's files. That is not possible if `--chown` has names,
 * which are resolved in the base. It is not done with `--chmod` either, because BuildKit ignores `--link` in that case
 * and the destination path can then contain symlinks of the base.
 */
function isIndependentOfBase({ isLinked, owner, mode }: CopyStep): boolean {
  return isLinked && mode === '' && /^[\d:]*$/.test(owner);
}

async function isArchive(directory: string, path: string): Promise<boolean> {
  const resolved = resolvePathIn([directory], path);
  if (resolved === undefined || !statSync(join(directory, resolved)).isFile()) return false;
  return isTarFile(join(directory, resolved));
}

/** Returns the paths in `directory` that match a wildcard pattern. Symlinks are resolved inside the context. */
function namesBy(directory: string, pattern: string): readonly string[] {
  let found = [''];
  for (const part of pattern.split('/')) {
    found = found.flatMap((above) => {
      if (!hasWildcards(part)) return [join(above, part)];
      const resolved = above === '' ? '' : resolvePathIn([directory], above);
      if (resolved === undefined || !statSync(join(directory, resolved)).isDirectory()) return [];
      const names = readdirSync(join(directory, resolved)).filter((name) =>
        matchesName(name, part),
      );
      return names.sort().map((name) => join(above, name));
    });
  }
  return found.filter((path) => resolvePathIn([directory], path) !== undefined);
}

function choiceOf(step: CopyStep, source: FileSource, request: BuildRequest): FileSelection {
  const { from, pattern, parentsBelow = '' } = source;
  const { keepParents, exclude } = step;
  const isBelow = parentsBelow !== '' && pattern.startsWith(`${parentsBelow}/`);
  const marked = isBelow ? `${parentsBelow}/./${pattern.slice(parentsBelow.length + 1)}` : pattern;
  return { patterns: [marked], keepParents, exclude, ignore: ignoreOf(from, request) };
}

function ignoreOf(from: FilesFrom, { ignore }: BuildRequest): readonly string[] {
  return from.kind === 'context' && from.name === '' ? ignorePatterns(ignore) : [];
}

function contextFiles(name: string, { context, namedContexts }: BuildRequest): ContextFiles {
  const named = namedContexts.get(name);
  const files = name === '' ? context : named?.kind === 'files' ? named.files : undefined;
  if (files === undefined) {
    const what = name === '' ? 'a build context' : `the build context "${name}"`;
    throw new ShoalError(
      'invalid-argument',
      `the Dockerfile requires ${what}, but none was provided`,
    );
  }
  return files;
}
