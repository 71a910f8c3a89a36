import { randomUUID } from 'node:crypto';
import { dirname, relative } from 'node:path';
import { isShoalError } from '../../../../shared/errors.ts';
import { LeasesService } from '../../../../shared/gen/containerd/leases.ts';
import { SnapshotsService } from '../../../../shared/gen/containerd/snapshots.ts';
import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import type { ContainerdClient } from '../../../containerd/io/containerd.ts';
import { layerFolders, syncLayer } from '../../../containerd/io/snapshot-files.ts';

/** Keeps everything of the builder from containerd's garbage collector; never expires. */
const LEASE = 'shoal-build-cache';
/** Begins the names of leases of `ContainerdImages.add`. */
const STORING = 'shoal-build-';
const WORK = 'shoal-build-work-';
const DONE = 'shoal-build-step-';
const MOST_KNOWN = 512;

/** A snapshot that is being written to. */
export type Draft = Readonly<{
  key: string;
  mounts: readonly Mount[];
  /** Folders on this host whose union it is, the one that takes changes first. */
  folders: readonly string[];
}>;

/** The builder's snapshots. What is made here stays until it is released, also over restarts. */
export class BuildSnapshots {
  readonly snapshotter: string;
  readonly lease = LEASE;
  readonly #client: ContainerdClient;
  readonly #folders = new Map<string, readonly string[]>();
  #ready: Promise<void> | undefined;

  constructor(client: ContainerdClient, snapshotter: string) {
    this.#client = client;
    this.snapshotter = snapshotter;
  }

  /**
   * A snapshot on `parent` with what `fill` puts there; nothing stays when that fails. Gives its name, which `fill` may choose by
   * returning one.
   */
  async make(parent: string, fill: (draft: Draft) => Promise<string | undefined>): Promise<string> {
    const draft = await this.#prepare(parent);
    let name: string | undefined;
    try {
      name = await fill(draft);
      await syncLayer(draft.folders[0]);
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
    return { key, mounts, folders: layerFolders(mounts) };
  }

  /** Default: a name that no other has. One that is there already stays, and the draft goes. */
  async #commit(draft: Draft, name = `${DONE}${randomUUID()}`): Promise<string> {
    const { snapshotter } = this;
    const request = { snapshotter, name, key: draft.key, labels: {} };
    try {
      await this.#client.call(SnapshotsService.commit, request, { lease: LEASE });
      this.#know(name, draft.folders);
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

  /** Also for one that images have. */
  async hold(name: string): Promise<void> {
    await this.#ensureLease();
    const resource = { type: this.#type, id: name };
    await this.#client.call(LeasesService.addResource, { id: LEASE, resource });
  }

  /** An image's manifest, and with it all that it refers to. */
  async holdBlob(digest: string): Promise<void> {
    await this.#ensureLease();
    const resource = { type: 'content', id: digest };
    await this.#client.call(LeasesService.addResource, { id: LEASE, resource });
  }

  /** It goes unless an image, a container or another snapshot needs it. */
  async release(name: string): Promise<void> {
    this.#folders.delete(name);
    await this.#drop({ type: this.#type, id: name });
  }

  /** The same for a blob. */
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

  /** Waits until what was released is gone from the disk. */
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

  /** Of what it changes, not of what is below. */
  async sizeBytes(key: string): Promise<number> {
    const request = { snapshotter: this.snapshotter, key };
    return (await this.#client.call(SnapshotsService.usage, request)).size;
  }

  /** Folders on this host whose union a snapshot is, the topmost first. Empty for ''. */
  async folders(name: string): Promise<readonly string[]> {
    if (name === '') return [];
    const known = this.#folders.get(name);
    if (known !== undefined) return known;
    await this.#ensureLease();
    const key = `${WORK}${randomUUID()}`;
    const view = { snapshotter: this.snapshotter, key, parent: name, labels: {} };
    const { mounts } = await this.#client.call(SnapshotsService.view, view, { lease: LEASE });
    await this.#discard(key);
    const folders = layerFolders(mounts);
    // That of an image may be removed, and come back in other folders.
    if (!isChain(name)) this.#know(name, folders);
    return folders;
  }

  /** At start: what a crash left, and what is held for nothing. `used` has names of snapshots and digests of blobs. */
  async sweep(used: ReadonlySet<string>): Promise<void> {
    await this.#ensureLease();
    const { resources } = await this.#client.call(LeasesService.listResources, { id: LEASE });
    for (const resource of resources) {
      if (used.has(resource.id)) continue;
      if (resource.id.startsWith(WORK)) await this.#discard(resource.id);
      await this.#drop(resource);
    }
    // Images that were being stored. Their leases would keep them for a day.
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

  #know(name: string, folders: readonly string[]): void {
    this.#folders.set(name, folders);
    const [oldest] = this.#folders.keys();
    if (this.#folders.size > MOST_KNOWN && oldest !== undefined) this.#folders.delete(oldest);
  }

  #ensureLease(): Promise<void> {
    this.#ready ??= this.#makeLease().catch((error) => {
      this.#ready = undefined;
      throw error;
    });
    return this.#ready;
  }

  async #makeLease(): Promise<void> {
    try {
      await this.#client.call(LeasesService.create, { id: LEASE, labels: {} });
    } catch (error) {
      if (!isShoalError(error, 'already-exists')) throw error;
    }
  }
}

/** Whether a snapshot is named by its chain of layers, as those of images are. The empty one is. */
export function isChain(name: string): boolean {
  return !name.startsWith(DONE);
}

/** One mount as the file tool takes it: by paths relative to the snapshots' common folder, for the kernel takes 4 KiB of options. */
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
    const near = list.split(':').map((path) => relative(base, path));
    return `${name}=${near.join(':')}`;
  });
  return [base, type, source, short.join(','), target];
}

/** A view of a snapshot's folders; of none: an empty one. */
export function viewOf(folders: readonly string[]): Mount {
  const [only = '', ...others] = folders;
  if (only === '')
    return { type: 'tmpfs', source: 'tmpfs', target: '', options: ['size=4k', 'mode=755'] };
  if (others.length === 0)
    return { type: 'bind', source: only, target: '', options: ['ro', 'rbind'] };
  return {
    type: 'overlay',
    source: 'overlay',
    target: '',
    options: [`lowerdir=${folders.join(':')}`],
  };
}
