import type { LRUCache } from 'lru-cache';
import type { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { chainIds } from '../../image/io/digest.ts';
import { platformText } from '../../image/variants.ts';
import type { ImageName } from '../language/base-images.ts';
import type { Plan } from '../plan-types.ts';
import type {
  BuildEvent,
  Builder,
  BuildRequest,
  Built,
  CacheRecord,
  PruneRequest,
} from '../types.ts';
import { BuildImages } from './build-images.ts';
import { type BuiltDeps, BuiltImage } from './built.ts';
import { BuiltIndex, type BuiltIndexDeps } from './built-index.ts';
import {
  type CacheEntry,
  cacheRecord,
  isPrunable,
  ownBytes,
  pruneTargetBytes,
} from './cache-table.ts';
import type { BuildMarker } from './io/build-marker.ts';
import type { BuildSteps } from './io/build-steps.ts';
import type { CacheMounts } from './io/cache-mounts.ts';
import type { RemoteSources } from './io/remote-files.ts';
import type { StepRuntime } from './io/step-runtime.ts';
import { planRequest } from './plan-request.ts';
import { Solver } from './solver.ts';
import { type Files, NO_FILES } from './types.ts';

export type EngineBuilderDeps = BuiltDeps &
  BuiltIndexDeps &
  Readonly<{
    steps: BuildSteps;
    folders: CacheMounts;
    runtime: StepRuntime;
    mark: BuildMarker;
    configs: LRUCache<string, Buffer>;
    remote: RemoteSources;
    /** Limits the number of concurrent steps across all builds. */
    limiter: Limiter;
    /** Returns the maximum size of the cache. */
    mostBytes: () => number;
    /** Returns the free space of the disk that holds the cache. */
    diskFreeBytes: () => number;
    log: Log;
    clock: Clock;
  }>;

const CLEANUP_DELAY_MS = 10_000;
/**
 * Maximum number of cache entries. A step that changes no files uses no disk space, but its entry must still be read at
 * startup.
 */
const MAX_RESULTS = 10_000;

/** Builds images in the local containerd. */
export class EngineBuilder implements Builder {
  readonly #deps: EngineBuilderDeps;
  readonly #solver: Solver;
  #ready: Promise<void> | undefined;
  /** Builds that have not been closed yet. */
  readonly #open = new Set<object>();
  /** Timer for the next cleanup after a build. */
  #cleanupTimer: Timer | undefined;
  #pruning: Promise<void> | undefined;
  #isClosed = false;

  constructor(deps: EngineBuilderDeps) {
    this.#deps = deps;
    this.#solver = new Solver(deps);
  }

  async build(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Built> {
    const { cache, clock, remote, mark } = this.#deps;
    const startedMs = clock.now();
    await this.#sweep();
    const images = new BuildImages(this.#deps, request, onEvent);
    const plan = await this.#plan(request, images, signal);
    for (const { message, line } of plan.warnings) {
      onEvent({ kind: 'warning', vertex: '', message, ...(line === undefined ? {} : { line }) });
    }
    const build = {};
    mark.set();
    this.#open.add(build);
    const close = async () => {
      await remote.releaseBuild(request);
      cache.releaseBuild(build);
      this.#open.delete(build);
      this.scheduleCleanup();
    };
    try {
      const job = {
        plan,
        request,
        imported: await images.imported(signal),
        image: async (name: ImageName, own: AbortSignal): Promise<Files> => {
          const { chainId } = await images.get(name, own);
          return chainId === '' ? NO_FILES : { id: chainId, snapshot: chainId };
        },
        context: (name: string) => builtFiles(request, name),
        onEvent,
        beforeRun: () => images.hold((digest) => cache.needBlob(digest)),
        onFiles: (files: Files) => cache.need(build, files.id),
      };
      const { steps, result } = await this.#solver.solve(job, signal);
      await cache.flush();
      const files = result;
      return new BuiltImage(this.#deps, { plan, request, images, steps, files, startedMs, close });
    } catch (error) {
      await close();
      throw error;
    }
  }

  plan(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Plan> {
    return this.#plan(request, new BuildImages(this.#deps, request, onEvent), signal);
  }

  #plan(request: BuildRequest, images: BuildImages, signal: AbortSignal): Promise<Plan> {
    const platform = platformText(this.#deps.platform);
    return planRequest(request, platform, (needed) => images.base(needed, signal));
  }

  /** Reports whether a build is open. Stays true for a few seconds after a build, because builds come in bursts. */
  get isBuilding(): boolean {
    return this.#open.size > 0 || this.#cleanupTimer !== undefined;
  }

  join(parts: readonly Built[]): Built {
    const [first, ...others] = parts.map(ownBuild);
    if (first === undefined)
      throw new ShoalError('internal', 'cannot create an image index from zero builds');
    return new BuiltIndex(this.#deps, [first, ...others]);
  }

  /** Removes build leftovers of a daemon that was killed. Call it at startup, after the networks are ready. */
  async begin(): Promise<void> {
    const { runtime, mark } = this.#deps;
    if (runtime.hasLeftovers || mark.isSet) await this.#sweep();
  }

  /** Flushes the cache and stops any build steps that are still running. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cleanupTimer?.cancel();
    await this.#pruning;
    this.#deps.cache.writeUses();
    await this.#deps.cache.flush();
    await this.#deps.runtime.close();
  }

  async usage(): Promise<readonly CacheRecord[]> {
    await this.#sweep();
    await this.#measure();
    const shared = await this.#imageSnapshots();
    return this.#deps.cache.table.all.map((result) => this.#record(result, shared));
  }

  async prune(request: PruneRequest): Promise<readonly CacheRecord[]> {
    await this.#sweep();
    const { cache, snapshots } = this.#deps;
    await this.#releaseUnneeded();
    await this.#measure();
    const shared = await this.#imageSnapshots();
    const cacheBytes = cache.table.all.reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0);
    const gone = cache.table.evictionCandidates(
      pruneTargetBytes(request, { cacheBytes, diskFreeBytes: this.#deps.diskFreeBytes() }),
      (result) => this.#isInUse(result),
      (result) => isPrunable(this.#record(result, shared), request),
    );
    const records = gone.map((result) => this.#record(result, shared));
    for (const result of gone) await this.#remove(result);
    await cache.flush();
    if (gone.length > 0) await snapshots.collect();
    return records;
  }

  /** Returns the disk space that the cache uses in addition to the images. */
  async ownBytes(): Promise<number> {
    await this.#sweep();
    await this.#measure();
    const shared = await this.#imageSnapshots();
    return this.#deps.cache.table.all.reduce((sum, entry) => sum + ownBytes(entry, shared), 0);
  }

  /** Removes the least recently used entries that free `bytes` of disk space, or all that can be removed. */
  async freeSpace(bytes: number): Promise<void> {
    await this.#shrink(Math.max(0, (await this.ownBytes()) - bytes));
  }

  /** Applies the size limit soon. Call it when images change, because their layers do not count toward the limit. */
  scheduleCleanup(): void {
    if (this.#ready === undefined || this.#isClosed) return;
    this.#cleanupTimer ??= this.#deps.clock.after(CLEANUP_DELAY_MS, () => {
      this.#cleanupTimer = undefined;
      this.#pruneToLimit();
    });
  }

  /** Removes leftovers and loads the cache. Runs once and is deferred until needed, because most hosts never build. */
  #sweep(): Promise<void> {
    const { cache, runtime, mark } = this.#deps;
    this.#ready ??= runtime
      .sweep()
      .then(() => cache.open())
      .then(() => mark.clear())
      .catch((error) => {
        this.#ready = undefined;
        throw error;
      });
    return this.#ready;
  }

  async #releaseUnneeded(): Promise<void> {
    await this.#deps.cache.releaseUnneeded();
    await this.#deps.snapshots.releaseIngests(() => this.#open.size === 0);
  }

  #measure(): Promise<void> {
    const { cache, folders, log } = this.#deps;
    // Build commands control the contents of a cache mount. One that cannot be measured must not prevent pruning.
    return cache.measure((mount) =>
      folders.sizeBytes(mount).catch((error: unknown) => {
        log.warn('failed to measure the disk usage of a cache mount', {
          mount: mount.description,
          error: messageOf(error),
        });
        return 0;
      }),
    );
  }

  #isInUse(result: CacheEntry): boolean {
    const { cache, folders } = this.#deps;
    return result.kind === 'exec.cachemount' ? folders.isInUse(result) : cache.isNeeded(result);
  }

  /** Returns the names of the snapshots that images use. */
  async #imageSnapshots(): Promise<ReadonlySet<string>> {
    const images = await this.#deps.images.list();
    return new Set(images.flatMap(({ diffIds }) => chainIds(diffIds)));
  }

  #record(result: CacheEntry, shared: ReadonlySet<string>): CacheRecord {
    const isShared = shared.has(result.snapshot);
    return cacheRecord(result, { isInUse: this.#isInUse(result), isShared });
  }

  async #remove(result: CacheEntry): Promise<void> {
    const { cache, folders } = this.#deps;
    if (result.kind === 'exec.cachemount') await folders.remove(result);
    await cache.remove(result);
  }

  /** Evicts entries until the cache uses at most `keepBytes` in addition to the images. */
  async #shrink(keepBytes: number): Promise<void> {
    const { cache, snapshots } = this.#deps;
    const shared = await this.#imageSnapshots();
    const hasTooMany = cache.table.all.length > MAX_RESULTS;
    const gone = cache.table.evictionCandidates(
      keepBytes,
      (result) => this.#isInUse(result),
      (result) => hasTooMany || !shared.has(result.snapshot),
      MAX_RESULTS,
      (result) => ownBytes(result, shared),
    );
    // A build can start to use an entry during the removals.
    for (const result of gone) if (!this.#isInUse(result)) await this.#remove(result);
    if (gone.length === 0) return;
    await cache.flush();
    await snapshots.collect();
  }

  /**
   * Releases unneeded resources and shrinks the cache in the background. One run covers all builds of the last few
   * seconds, because builds come in bursts.
   */
  #pruneToLimit(): void {
    this.#pruning ??= (async () => {
      const { mark, mostBytes, log } = this.#deps;
      try {
        await this.#releaseUnneeded();
        if (this.#open.size === 0) mark.clear();
        await this.#measure();
        await this.#shrink(mostBytes());
      } catch (error) {
        log.warn('failed to prune the build cache', { error: messageOf(error) });
      } finally {
        this.#pruning = undefined;
      }
    })();
  }
}

/** Returns the files of a named context that is the result of another build, or undefined for any other context. */
export function builtFiles(request: BuildRequest, name: string): Files | undefined {
  const context = request.namedContexts.get(name);
  if (context?.kind !== 'built') return undefined;
  return ownBuild(context.built).files;
}

function ownBuild(built: Built): BuiltImage {
  if (built instanceof BuiltImage) return built;
  throw new ShoalError('internal', 'the build result was not created by this builder');
}
