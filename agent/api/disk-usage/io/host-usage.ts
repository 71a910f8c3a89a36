import { join } from 'node:path';
import { within } from '../../../../shared/async/within.ts';
import type { Clock } from '../../../../shared/clock.ts';
import {
  type DiskJson,
  type DiskVolumeJson,
  type HostDiskUsageJson,
  STORE_NAMES,
  type StoreJson,
  type StoreName,
} from '../../../../shared/docker/api/disk-usage.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { Log } from '../../../../shared/log.ts';
import type { EngineBuilder } from '../../../builder/solver/builder.ts';
import type { Runtime } from '../../../containers/runtime/types.ts';
import type { VolumeUsage } from '../../../containers/volume/io/volume-usage.ts';
import type { FreeSpace } from '../../../host/disk/free-space.ts';
import { allocatedBytes } from '../../../host/disk/io/directory-size.ts';
import type { LimitedStore } from '../../../host/disk/limits.ts';
import type { ContainerdImages } from '../../../image/images.ts';
import type { HostPaths } from '../../../settings/paths.ts';
import { containerSizes } from '../../engine/containers/container-sizes.ts';
import { type ImageLayers, imageBytes } from '../image-bytes.ts';
import type { UsageDetail } from '../routes.ts';

export type HostUsageDeps = Readonly<{
  paths: HostPaths;
  space: Pick<FreeSpace, 'of' | 'limitBytes'>;
  images: Pick<ContainerdImages, 'list' | 'content'>;
  builder: Pick<EngineBuilder, 'ownBytes'>;
  runtime: Pick<Runtime, 'list' | 'writtenBytes'>;
  volumeUsage: Pick<VolumeUsage, 'report'>;
  clock: Clock;
  log: Log;
}>;

type Sizes = Partial<Record<StoreName, number>>;

const WAIT_MS = 15_000;
const LIMITS: Readonly<Partial<Record<StoreName, readonly LimitedStore[]>>> = {
  'build-cache': ['build-cache'],
  'build-contexts': ['buildx-contexts', 'context-chunks'],
  'build-history': ['build-history'],
  'shipped-files': ['shipped-files'],
  'task-logs': ['task-logs'],
  'access-log': ['access-log'],
};

/** Measures what uses the disks of this host. */
export class HostUsage {
  readonly #deps: HostUsageDeps;
  /** The measurement in progress, which concurrent requests share. `sizes` fills as its parts end. */
  #running: Readonly<{ sizes: Sizes; done: Promise<unknown> }> | undefined;

  constructor(deps: HostUsageDeps) {
    this.#deps = deps;
  }

  /** Returns the usage. A volume is `Unused` if no container uses it, although a service still can. */
  async report(detail: UsageDetail): Promise<HostDiskUsageJson> {
    if (detail === 'disks') return { Disks: this.#disks(), Stores: [], Volumes: [] };
    const withStores = detail === 'stores';
    const [sizes, Volumes] = await Promise.all([withStores && this.#sizes(), this.#volumes()]);
    const isMeasured = Volumes.every(({ UsedBytes }) => UsedBytes !== undefined);
    const volumes = isMeasured && { volumes: sum(Volumes.map(({ UsedBytes = 0 }) => UsedBytes)) };
    const Stores = sizes ? this.#stores({ ...sizes, ...volumes }) : [];
    return { Disks: this.#disks(), Stores, Volumes };
  }

  #disks(): DiskJson[] {
    const { paths, space } = this.#deps;
    const disks = new Map<number, DiskJson>();
    for (const Path of [paths.stateDir, paths.containerdRoot, paths.volumes]) {
      const { device, totalBytes, freeBytes, keptBytes } = space.of(Path);
      if (!disks.has(device))
        disks.set(device, {
          Path,
          SizeBytes: totalBytes,
          FreeBytes: freeBytes,
          KeptBytes: keptBytes,
        });
    }
    return [...disks.values()];
  }

  #stores(sizes: Sizes): StoreJson[] {
    const { paths, space } = this.#deps;
    return STORE_NAMES.map((Name) => {
      const limits = LIMITS[Name]?.map((store) => space.limitBytes(store, paths.stateDir));
      const UsedBytes = sizes[Name];
      return {
        Name,
        ...(UsedBytes !== undefined && { UsedBytes }),
        ...(limits && { LimitBytes: sum(limits) }),
      };
    });
  }

  async #volumes(): Promise<DiskVolumeJson[]> {
    const { runtime, volumeUsage } = this.#deps;
    const [containers, { own }] = await Promise.all([runtime.list(), volumeUsage.report('sizes')]);
    const mounted = new Set(
      containers.flatMap(({ config }) =>
        config.mounts.flatMap((mount) => (mount.type === 'volume' ? [mount.name] : [])),
      ),
    );
    return own
      .filter(({ isExternal }) => !isExternal)
      .map(({ name, usedBytes }) => ({
        Name: name,
        ...(usedBytes !== undefined && { UsedBytes: usedBytes }),
        Unused: !mounted.has(name),
      }));
  }

  async #sizes(): Promise<Sizes> {
    this.#running ??= this.#measure();
    const { sizes, done } = this.#running;
    await within(this.#deps.clock, WAIT_MS, done);
    return { ...sizes };
  }

  #measure(): Readonly<{ sizes: Sizes; done: Promise<unknown> }> {
    const { paths, builder, log } = this.#deps;
    const sizes: Sizes = {};
    const one = async (name: StoreName, bytes: Promise<number>) => ({ [name]: await bytes });
    const manager = join(paths.stateDir, 'manager');
    const parts: Promise<Sizes>[] = [
      this.#images(),
      one('build-cache', builder.ownBytes()),
      one('build-contexts', bytesIn(paths.buildChunks, paths.buildContexts, paths.keptContexts)),
      one('build-history', bytesIn(paths.buildHistory)),
      one('shipped-files', bytesIn(paths.shippedBlobs)),
      one('container-files', this.#writtenBytes()),
      one('container-logs', this.#logBytes()),
      one('task-logs', bytesIn(paths.taskLogs)),
      one('access-log', bytesIn(paths.accessLog)),
      one('cluster-state', bytesIn(join(manager, 'raft'), join(manager, 'audit'))),
      one('restic-cache', bytesIn(join(manager, 'restic-cache'))),
      one('packages', bytesIn(paths.upgrade)),
      one('plugins', bytesIn(paths.plugins)),
    ];
    const noted = parts.map((part) =>
      part.then(
        (found) => Object.assign(sizes, found),
        (error: unknown) => log.warn('failed to measure disk usage', { error: messageOf(error) }),
      ),
    );
    const done = Promise.all(noted).finally(() => {
      this.#running = undefined;
    });
    return { sizes, done };
  }

  async #images(): Promise<Sizes> {
    const { images, runtime } = this.#deps;
    const inUse = new Set((await runtime.list()).map(({ config }) => config.imageId));
    const groups: ImageLayers[][] = [[], [], []];
    for (const { id, isHeld } of await images.list()) {
      const content = await images.content(id).catch((error: unknown) => {
        // The image was removed in the meantime.
        if (!isShoalError(error, 'not-found')) throw error;
      });
      const group = inUse.has(id) ? 0 : isHeld ? 1 : 2;
      if (content) groups[group]?.push({ ...content, blobs: content.manifest.layers });
    }
    const [used = 0, held = 0, unused = 0] = imageBytes(groups);
    return { 'container-images': used, 'service-images': held, 'unused-images': unused };
  }

  async #writtenBytes(): Promise<number> {
    const { runtime } = this.#deps;
    let total = 0;
    for (const one of await runtime.list()) total += (await containerSizes(runtime, one)).SizeRw;
    return total;
  }

  async #logBytes(): Promise<number> {
    const { paths, runtime } = this.#deps;
    const ids = (await runtime.list()).map(({ config }) => config.id);
    return bytesIn(...ids.map((id) => join(paths.containerState, 'containers', id, 'logs')));
  }
}

/** Returns the disk usage of directories. A missing directory is empty. */
async function bytesIn(...directories: readonly string[]): Promise<number> {
  let total = 0;
  for (const directory of directories)
    total += await allocatedBytes(directory).catch(ifNotFound(0));
  return total;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
