import { randomUUID } from 'node:crypto';
import { dirname, relative } from 'node:path';
import { isShoalError } from '../../../../shared/errors.ts';
import { LeasesService } from '../../../../shared/gen/containerd/leases.ts';
import { SnapshotsService } from '../../../../shared/gen/containerd/snapshots.ts';
import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import { layerDirectories, syncLayer } from '../../../host/containerd/io/snapshot-files.ts';

/** The lease that protects all of the builder's resources from containerd's garbage collector. It never expires. */
const LEASE = 'shoal-build-cache';
/** Name prefix of the containerd leases that `ContainerdImages.add` creates while it stores a built image. */
const STORING = 'shoal-build-';
const WORK = 'shoal-build-work-';
const DONE = 'shoal-build-step-';
const MAX_CACHED = 512;

/** An active (writable) snapshot. */
export type Draft = Readonly<{
  key: string;
  mounts: readonly Mount[];
  /** The snapshot's overlay directories on the host, with the writable upper directory first. */
  folders: readonly string[];
  /** Writes the files to disk, so they must be complete. Further calls do nothing. */
  sync(): Promise<void>;
}>;

/** Manages the builder's snapshots. A snapshot is kept until it is released, even across restarts. */
export class BuildSnapshots {
  readonly snapshotter: string;
  readonly lease = LEASE;
  readonly #client: ContainerdClient;
  readonly #cachedDirectories = lruCache<readonly string[]>(MAX_CACHED);
  #ready: Promise<void> | undefined;

  constructor(client: ContainerdClient, snapshotter: string) {
    this.#client = client;
    this.snapshotter = snapshotter;
  }

  /**
   * Creates a snapshot on top of `parent`, calls `fill` to populate it, and returns its name. `fill` can choose the
   * name by returning one. If `fill` fails, the snapshot is removed.
   */
  async create(
    parent: string,
    fill: (draft: Draft) => Promise<string | undefined>,
  ): Promise<string> {
    const draft = await this.#prepare(parent);
    let name: string | undefined;
    try {
      name = await fill(draft);
      await draft.sync();
    } catch (error) {
      await this.#discard(draft.key);
      throw error;
    }
    return this.#commit(draft, name);
  }

  async #prepare(parent: string): Promise<Draft> {
    await this.#ensureLease();
    const key = `${WORK}${randomUUID()}`;
    const { snapshotter } = this;
    const { mounts } = await this.#client.call(
      SnapshotsService.prepare,
      { snapshotter, key, parent, labels: {} },
      { lease: LEASE },
    );
    const folders = layerDirectories(mounts);
    let synced: Promise<void> | undefined;
    return { key, mounts, folders, sync: () => (synced ??= syncLayer(folders[0])) };
  }

  /**
   * Commits a writable snapshot, by default under a unique name. If the name already exists, keeps the existing
   * snapshot and discards the writable one.
   */
  async #commit(draft: Draft, name = `${DONE}${randomUUID()}`): Promise<string> {
    const { snapshotter } = this;
    const request = { snapshotter, name, key: draft.key, labels: {} };
    try {
      await this.#client.call(SnapshotsService.commit, request, { lease: LEASE });
      this.#cachedDirectories.set(name, draft.folders);
    } catch (error) {
      await this.#discard(draft.key);
      if (!isShoalError(error, 'already-exists')) throw error;
    }
    return name;
  }

  async #discard(key: string): Promise<void> {
    try {
      await this.#client.call(SnapshotsService.remove, { snapshotter: this.snapshotter, key });
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
    }
  }

  /** Adds a snapshot to the builder's lease. This also works for snapshots that belong to images. */
  async hold(name: string): Promise<void> {
    await this.#ensureLease();
    const resource = { type: this.#type, id: name };
    await this.#client.call(LeasesService.addResource, { id: LEASE, resource });
  }

  /** Adds a blob to the builder's lease. Holding a manifest also protects everything that it references. */
  async holdBlob(digest: string): Promise<void> {
    await this.#ensureLease();
    const resource = { type: 'content', id: digest };
    await this.#client.call(LeasesService.addResource, { id: LEASE, resource });
  }

  /** Releases a snapshot. It is garbage collected unless an image, a container or another snapshot needs it. */
  async release(name: string): Promise<void> {
    this.#cachedDirectories.delete(name);
    await this.#drop({ type: this.#type, id: name });
  }

  /** Releases a blob. It is garbage collected unless something else references it. */
  releaseBlob(digest: string): Promise<void> {
    return this.#drop({ type: 'content', id: digest });
  }

  /** Releases the partial layers of builds that failed or were cancelled. Stops as soon as `isIdle` returns false. */
  async releaseIngests(isIdle: () => boolean): Promise<void> {
    await this.#ensureLease();
    const { resources } = await this.#client.call(LeasesService.listResources, { id: LEASE });
    for (const resource of resources) {
      if (resource.type === 'ingests' && isIdle()) await this.#drop(resource);
    }
  }

  /** Runs garbage collection and waits until released resources have been removed from disk. */
  async collect(): Promise<void> {
    const id = `shoal-build-collect-${randomUUID()}`;
    await this.#client.call(LeasesService.create, { id, labels: {} });
    await this.#client.call(LeasesService.delete, { id, sync: true }, { deadlineMs: 600_000 });
  }

  async exists(key: string): Promise<boolean> {
    try {
      await this.#client.call(SnapshotsService.stat, { snapshotter: this.snapshotter, key });
      return true;
    } catch (error) {
      if (isShoalError(error, 'not-found')) return false;
      throw error;
    }
  }

  /** Returns the size of the snapshot's own changes, excluding its parents. */
  async sizeBytes(key: string): Promise<number> {
    const request = { snapshotter: this.snapshotter, key };
    return (await this.#client.call(SnapshotsService.usage, request)).size;
  }

  /** Returns the overlay directories of a snapshot, topmost first. Returns an empty list for ''. */
  async directories(name: string): Promise<readonly string[]> {
    if (name === '') return [];
    const known = this.#cachedDirectories.get(name);
    if (known !== undefined) return known;
    await this.#ensureLease();
    const key = `${WORK}${randomUUID()}`;
    const view = { snapshotter: this.snapshotter, key, parent: name, labels: {} };
    const { mounts } = await this.#client.call(SnapshotsService.view, view, { lease: LEASE });
    await this.#discard(key);
    const directories = layerDirectories(mounts);
    // Do not cache the directories of an image's snapshot, because the snapshot can be removed and recreated in
    // different directories.
    if (!isChain(name)) this.#cachedDirectories.set(name, directories);
    return directories;
  }

  /**
   * Removes crash leftovers and releases unused resources at startup. `used` contains the snapshot names and blob
   * digests to keep.
   */
  async sweep(used: ReadonlySet<string>): Promise<void> {
    await this.#ensureLease();
    const { resources } = await this.#client.call(LeasesService.listResources, { id: LEASE });
    for (const resource of resources) {
      if (used.has(resource.id)) continue;
      if (resource.id.startsWith(WORK)) await this.#discard(resource.id);
      await this.#drop(resource);
    }
    // Delete the leases of built images that were being stored when the daemon stopped. These leases would otherwise
    // last for a day.
    const { leases } = await this.#client.call(LeasesService.list, { filters: [] });
    for (const { id } of leases) {
      if (id === LEASE || !id.startsWith(STORING)) continue;
      await this.#client.call(LeasesService.delete, { id, sync: false }).catch((error) => {
        if (!isShoalError(error, 'not-found')) throw error;
      });
    }
  }

  get #type(): string {
    return `snapshots/${this.snapshotter}`;
  }

  async #drop(resource: { type: string; id: string }): Promise<void> {
    try {
      await this.#client.call(LeasesService.deleteResource, { id: LEASE, resource });
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
    }
  }

  #ensureLease(): Promise<void> {
    this.#ready ??= this.#createLease().catch((error) => {
      this.#ready = undefined;
      throw error;
    });
    return this.#ready;
  }

  async #createLease(): Promise<void> {
    try {
      await this.#client.call(LeasesService.create, { id: LEASE, labels: {} });
    } catch (error) {
      if (!isShoalError(error, 'already-exists')) throw error;
    }
  }
}

/**
 * Reports whether a snapshot is named by its chain ID, like the snapshots of images. Returns true for the empty
 * snapshot.
 */
export function isChain(name: string): boolean {
  return !name.startsWith(DONE);
}

/**
 * Converts a mount to arguments for the helper binary `shoal-files`. Paths are relative to the snapshots' common
 * directory, because the kernel limits mount options to 4 KiB.
 */
export function toolMount({ type, source, options }: Mount, target: string): readonly string[] {
  if (type === 'bind') {
    return ['/', 'bind', source, options.includes('ro') ? 'ro' : 'rw', target];
  }
  const paths = (name: string) =>
    options.find((option) => option.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  const [lowest = ''] = paths('lowerdir').split(':').slice(-1);
  const base = dirname(dirname(lowest));
  const short = options.map((option) => {
    const [, name, list] = /^(upperdir|workdir|lowerdir)=(.*)$/.exec(option) ?? [];
    if (name === undefined || list === undefined) return option;
    const relativePaths = list.split(':').map((path) => relative(base, path));
    return `${name}=${relativePaths.join(':')}`;
  });
  const all = paths('upperdir') === '' ? short : withoutRedirects(short);
  return [base, type, source, all.join(','), target];
}

/**
 * A step's upper directory becomes its layer, so that directory must have the content of renamed directories and of files
 * whose metadata has changed. The kernel disables `metacopy` together with `redirect_dir`.
 */
function withoutRedirects(options: readonly string[]): string[] {
  return [...options.filter((one) => !/^(redirect_dir|metacopy)=/.test(one)), 'redirect_dir=off'];
}

/** Returns a mount for reading a snapshot's directories, or an empty tmpfs if there are none. */
export function viewOf(directories: readonly string[]): Mount {
  const [only = '', ...others] = directories;
  if (only === '')
    return { type: 'tmpfs', source: 'tmpfs', target: '', options: ['size=4k', 'mode=755'] };
  if (others.length === 0)
    return { type: 'bind', source: only, target: '', options: ['ro', 'rbind'] };
  return {
    type: 'overlay',
    source: 'overlay',
    target: '',
    options: [`lowerdir=${directories.join(':')}`],
  };
}
