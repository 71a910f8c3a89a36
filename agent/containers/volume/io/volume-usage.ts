import type { Clock } from '../../../../shared/clock.ts';
import { spaceAt } from '../../../../shared/io/user-paths.ts';
import type {
  MountedVolume,
  ReportDetail,
  VolumeReport,
} from '../../../../shared/volumes/node-report.ts';
import { allocatedBytes } from '../../../host/disk/io/directory-size.ts';
import type { Container, Runtime } from '../../runtime/types.ts';
import { mountedClusterVolumes, type VolumeSpace } from '../cluster-mounts.ts';
import { isOutdated } from '../copy-choice.ts';
import { Measurements } from '../measurements.ts';
import type { Volumes } from '../types.ts';
import { hasOnlyMovedData, isPlainDirectory } from './local-volumes.ts';
import { requireMount } from './published-mount.ts';
import type { UnwrittenVolumes } from './unwritten-volumes.ts';
import { mountsLocalVolume } from './volume-copies.ts';

type Deps = Readonly<{
  volumes: Pick<Volumes, 'list' | 'warnings'>;
  runtime: Pick<Runtime, 'list'>;
  /** Returns the usage that a cluster volume's driver reports, or undefined if the driver does not report any. */
  driverUsage?(volumeId: string): Promise<VolumeSpace | undefined>;
  unwritten?: Pick<UnwrittenVolumes, 'isUnwritten'>;
  clock: Clock;
}>;

const DIRECTORIES = { concurrency: 1, freshMs: 30_000, waitMs: 1_500 };
/** The measurement of a frozen file system takes until its deadline, so no measurement waits for another. */
const FILE_SYSTEMS = { concurrency: Number.POSITIVE_INFINITY, freshMs: 2_000, waitMs: 1_500 };

/** Measures this host's volumes on demand. */
export class VolumeUsage {
  readonly #deps: Deps;
  readonly #directories: Measurements<number>;
  readonly #fileSystems: Measurements<VolumeSpace>;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#directories = new Measurements(deps.clock, DIRECTORIES, (path) => allocatedBytes(path));
    this.#fileSystems = new Measurements(deps.clock, FILE_SYSTEMS, (path) => this.#spaceOf(path));
  }

  async report(detail: ReportDetail): Promise<VolumeReport> {
    const containers = await this.#deps.runtime.list();
    const [mounted, own] = await Promise.all([
      this.#mounted(containers),
      this.#own(detail, containers),
    ]);
    const warnings = detail === 'mounted' ? [] : [...this.#deps.volumes.warnings];
    return { mounted, own, warnings, writtenTogether: writtenTogether(containers) };
  }

  async #mounted(containers: readonly Container[]): Promise<MountedVolume[]> {
    const mounts = [...mountedClusterVolumes(containers).values()];
    const spaces = await this.#fileSystems.of(mounts.map(({ path }) => path));
    return mounts.flatMap(({ id, name, path }) => {
      const space = spaces.get(path);
      return space === undefined ? [] : [{ id, name, ...space }];
    });
  }

  async #spaceOf(path: string): Promise<VolumeSpace | undefined> {
    const { runtime, driverUsage } = this.#deps;
    const mounts = [...mountedClusterVolumes(await runtime.list()).values()];
    const mount = mounts.find((each) => each.path === path);
    if (mount === undefined) return undefined;
    await requireMount(mount);
    const { sizeBytes, usedBytes, freeBytes } =
      (await driverUsage?.(mount.id)) ?? (await spaceAt(path));
    // Elastic file systems report sizes that a JSON integer cannot hold.
    const limited = (bytes: number) => Math.min(bytes, Number.MAX_SAFE_INTEGER);
    return {
      sizeBytes: limited(sizeBytes),
      usedBytes: limited(usedBytes),
      freeBytes: limited(freeBytes),
    };
  }

  async #own(detail: ReportDetail, containers: readonly Container[]): Promise<VolumeReport['own']> {
    if (detail === 'mounted') return [];
    const volumes = await this.#deps.volumes.list();
    const paths = volumes
      .filter((one) => !one.damage && isPlainDirectory(one))
      .map((one) => one.mountpoint);
    const sizes = detail === 'sizes' ? await this.#directories.of(paths) : undefined;
    const unwritten = new Set<string>();
    for (const volume of volumes)
      if (await this.#deps.unwritten?.isUnwritten(volume)) unwritten.add(volume.name);
    const standalone = containers.filter(({ config }) => config.standalone !== undefined);
    const nowMs = this.#deps.clock.now();
    // The source of a move that has been written since is data again, so backups cover it.
    const rewritten = new Set<string>();
    for (const volume of volumes.filter((one) => one.movedTo && !one.setAsideFrom))
      if (!(await hasOnlyMovedData(volume).catch(() => false))) rewritten.add(volume.name);
    return volumes.map(({ name, driver, labels, mountpoint, damage, driverProblem, ...marks }) => ({
      name,
      driver,
      labels,
      usedBytes: sizes?.get(mountpoint),
      problem: damage ?? driverProblem ?? '',
      ...(isOutdated(marks) && !rewritten.has(name) && { isOutdated: true }),
      ...(!isPlainDirectory({ driver, options: marks.options }) && { isExternal: true }),
      ...(unwritten.has(name) && { isUnwritten: true }),
      instance: {
        createdAtMs: Math.floor(marks.createdAtMs),
        ageMs: Math.floor(nowMs - marks.createdAtMs),
        copyId: marks.copyId ?? '',
        setAsideFrom: marks.setAsideFrom ?? '',
        hasStandaloneUser: standalone.some((one) => mountsLocalVolume(one, name)),
      },
    }));
  }
}

/** Stopped containers count too, so that the volumes of a task that is restarting stay together. */
function writtenTogether(containers: readonly Container[]): string[][] {
  const lists = containers.map(({ config }) => {
    const keys = config.mounts.flatMap((mount) =>
      mount.type === 'volume' && !mount.readOnly ? [mount.clusterVolume?.id ?? mount.name] : [],
    );
    return [...new Set(keys)];
  });
  return [
    ...new Map(lists.filter(({ length }) => length > 1).map((one) => [`${one}`, one])).values(),
  ];
}
