import { stat, statfs } from 'node:fs/promises';
import type { Clock } from '../../../../shared/clock.ts';
import type {
  MountedVolume,
  ReportDetail,
  VolumeReport,
} from '../../../../shared/volumes/node-report.ts';
import { allocatedBytes } from '../../../host/disk/io/directory-size.ts';
import type { Runtime } from '../../runtime/types.ts';
import { mountedClusterVolumes } from '../cluster-mounts.ts';
import { Measurements } from '../measurements.ts';
import type { Volumes } from '../types.ts';
import { isPlainDirectory } from './local-volumes.ts';

type Deps = Readonly<{
  volumes: Pick<Volumes, 'list' | 'warnings'>;
  runtime: Pick<Runtime, 'list'>;
  clock: Clock;
}>;
type Space = Omit<MountedVolume, 'id' | 'name'>;

const DIRECTORIES = { concurrency: 1, freshMs: 30_000, waitMs: 1_500 };
/** A call on a dead network file system blocks one of Node's four I/O threads, so only two can run at a time. */
const FILE_SYSTEMS = { concurrency: 2, freshMs: 2_000, waitMs: 1_500 };

/** Measures this host's volumes on demand. */
export class VolumeUsage {
  readonly #deps: Deps;
  readonly #directories: Measurements<number>;
  readonly #fileSystems: Measurements<Space>;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#directories = new Measurements(deps.clock, DIRECTORIES, (path) => allocatedBytes(path));
    this.#fileSystems = new Measurements(deps.clock, FILE_SYSTEMS, spaceOf);
  }

  async report(detail: ReportDetail): Promise<VolumeReport> {
    const [mounted, own] = await Promise.all([this.#mounted(), this.#own(detail)]);
    return { mounted, own, warnings: detail === 'mounted' ? [] : [...this.#deps.volumes.warnings] };
  }

  async #mounted(): Promise<MountedVolume[]> {
    const mounts = [...mountedClusterVolumes(await this.#deps.runtime.list()).values()];
    const spaces = await this.#fileSystems.of(mounts.map(({ path }) => path));
    return mounts.flatMap(({ id, name, path }) => {
      const space = spaces.get(path);
      return space === undefined ? [] : [{ id, name, ...space }];
    });
  }

  async #own(detail: ReportDetail): Promise<VolumeReport['own']> {
    if (detail === 'mounted') return [];
    const volumes = await this.#deps.volumes.list();
    const paths = volumes
      .filter((one) => !one.damage && isPlainDirectory(one))
      .map((one) => one.mountpoint);
    const sizes = detail === 'sizes' ? await this.#directories.of(paths) : undefined;
    return volumes.map(({ name, driver, labels, mountpoint, damage = '' }) => ({
      name,
      driver,
      labels,
      usedBytes: sizes?.get(mountpoint),
      problem: damage,
    }));
  }
}

/** Returns undefined for a block volume. */
async function spaceOf(path: string): Promise<Space | undefined> {
  if (!(await stat(path)).isDirectory()) return undefined;
  const { bsize, blocks, bfree, bavail } = await statfs(path);
  // Elastic file systems report sizes that a JSON integer cannot hold.
  const bytes = (count: number) => Math.min(count * bsize, Number.MAX_SAFE_INTEGER);
  return { sizeBytes: bytes(blocks), usedBytes: bytes(blocks - bfree), freeBytes: bytes(bavail) };
}
