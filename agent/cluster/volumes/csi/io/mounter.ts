import { mkdir, readFile, rmdir } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { capabilityOf } from '../../../../../shared/csi/requests.ts';
import { NodeService } from '../../../../../shared/gen/csi/csi.ts';
import type { AssignedVolume } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { runChecked } from '../../../../../shared/io/run-program.ts';
import { isWriteDisabled, mountAt, mountPoints } from '../../../../../shared/linux/mountinfo.ts';
import type { VolumeSpace } from '../../../../containers/volume/cluster-mounts.ts';
import { probeMount } from '../../../../host/disk/io/mount-probe.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import type { CsiDrivers } from '../drivers.ts';
import type { Mounter, MountPaths, MountRecord, MountState } from '../types.ts';
import { callDriver } from './driver-client.ts';

/** Staging can include formatting or checking a file system. */
const CALL_TIMEOUT_MS = 120_000;
const USAGE_TIMEOUT_MS = 10_000;
const UNIT_BYTES = 1;
const UNMOUNT_TIMEOUT_MS = 30_000;

/** Calls the node service of drivers, and checks their results against the host's mount table. */
export class DriverMounter implements Mounter {
  readonly #drivers: Pick<CsiDrivers, 'find'>;

  constructor(drivers: Pick<CsiDrivers, 'find'>) {
    this.#drivers = drivers;
  }

  pathsOf(driver: string, volumeId: string): MountPaths {
    const { hostDir } = this.#find(driver).endpoint;
    return {
      staging: join(hostDir, 'staged', volumeId),
      target: join(hostDir, 'published', volumeId),
    };
  }

  async deviceOf({ target }: MountRecord): Promise<string | undefined> {
    return mountAt(await readFile('/proc/self/mountinfo', 'utf8'), target)?.device;
  }

  async stateOf(record: MountRecord): Promise<MountState> {
    if ((await this.deviceOf(record)) !== undefined) return probeMount(record.target);
    const [staged] = await mountsBelow(record.staging);
    // A driver that still lists the volume as staged would publish the empty staging directory.
    if (staged === undefined) {
      const isStaged = namesIn(dirname(record.staging)).includes(basename(record.staging));
      return isStaged ? 'dead' : 'unpublished';
    }
    const state = await probeMount(staged);
    return state === 'mounted' ? 'unpublished' : state;
  }

  async isWriteDisabled({ target }: MountRecord): Promise<boolean> {
    const mount = mountAt(await readFile('/proc/self/mountinfo', 'utf8'), target);
    return mount !== undefined && isWriteDisabled(mount);
  }

  async mount(record: MountRecord, assigned: AssignedVolume): Promise<void> {
    const { endpoint, stages, volumeId, stagingTargetPath, targetPath } = this.#callOf(record);
    const access = assigned.volume?.spec?.access;
    const request = {
      volumeId,
      stagingTargetPath,
      publishContext: assigned.claim?.publishContext ?? {},
      volumeCapability: capabilityOf(access),
      secrets: assigned.secrets,
      volumeContext: assigned.volume?.info?.context ?? {},
    };
    if (stages) {
      // mkdir would access a file system that an earlier attempt has mounted, which can be frozen.
      if ((await mountsBelow(record.staging)).length === 0)
        await mkdir(record.staging, { recursive: true });
      await callDriver(endpoint, NodeService.nodeStageVolume, request, CALL_TIMEOUT_MS);
    }
    await mkdir(dirname(record.target), { recursive: true });
    const publish = { ...request, targetPath, readonly: access?.sharing === 'readonly' };
    await callDriver(endpoint, NodeService.nodePublishVolume, publish, CALL_TIMEOUT_MS);
    // A task would otherwise write to an empty directory on the host.
    if ((await this.deviceOf(record)) === undefined)
      throw new Error(`NodePublishVolume succeeded, but nothing is mounted at ${record.target}`);
  }

  async expand(record: MountRecord, assigned: AssignedVolume, bytes: number): Promise<void> {
    const { endpoint, volumeId, stagingTargetPath, targetPath } = this.#callOf(record);
    const request = {
      volumeId,
      stagingTargetPath,
      volumePath: targetPath,
      capacityRange: { requiredBytes: bytes, limitBytes: 0 },
      volumeCapability: capabilityOf(assigned.volume?.spec?.access),
      secrets: assigned.secrets,
    };
    await callDriver(endpoint, NodeService.nodeExpandVolume, request, CALL_TIMEOUT_MS);
  }

  async usage(record: MountRecord): Promise<VolumeSpace | undefined> {
    if (!this.#find(record.driver).reportsUsage) return undefined;
    const { endpoint, volumeId, stagingTargetPath, targetPath } = this.#callOf(record);
    const request = { volumeId, stagingTargetPath, volumePath: targetPath };
    const method = NodeService.nodeGetVolumeStats;
    const { usage } = await callDriver(endpoint, method, request, USAGE_TIMEOUT_MS);
    const {
      total = '0',
      used = '0',
      available = '0',
    } = usage.find(({ unit }) => unit === UNIT_BYTES) ?? {};
    const bytes = (text: string) => Math.max(0, Number(text));
    const [sizeBytes, usedBytes, freeBytes] = [bytes(total), bytes(used), bytes(available)];
    if (sizeBytes === 0 || usedBytes + freeBytes === 0) return undefined;
    // A driver can omit either amount.
    return {
      sizeBytes,
      usedBytes: usedBytes || Math.max(0, sizeBytes - freeBytes),
      freeBytes: freeBytes || Math.max(0, sizeBytes - usedBytes),
    };
  }

  async unpublish(record: MountRecord): Promise<void> {
    await this.#undo(record, 'nodeUnpublishVolume', this.#callOf(record).targetPath);
    await removeMountPoint(record.target);
  }

  async unmount(record: MountRecord): Promise<void> {
    await this.unpublish(record);
    const { stages, stagingTargetPath } = this.#callOf(record);
    if (stages) await this.#undo(record, 'nodeUnstageVolume', stagingTargetPath);
    await removeMountPoint(record.staging);
  }

  async unmountWithoutDriver({ target, staging }: MountRecord): Promise<void> {
    for (const path of [target, staging]) {
      for (const point of (await mountsBelow(path)).reverse())
        await runChecked('umount', ['--no-canonicalize', point], { timeoutMs: UNMOUNT_TIMEOUT_MS });
      await removeMountPoint(path);
    }
  }

  async #undo(
    record: MountRecord,
    method: 'nodeUnpublishVolume' | 'nodeUnstageVolume',
    path: string,
  ): Promise<void> {
    const { endpoint, volumeId } = this.#callOf(record);
    try {
      await callDriver(endpoint, NodeService[method], { volumeId, path }, CALL_TIMEOUT_MS);
    } catch (error) {
      // The mount table decides whether a volume that the driver no longer finds is unmounted.
      if (!(error instanceof Error) || error.cause !== 'NOT_FOUND') throw error;
    }
  }

  #find(name: string) {
    const driver = this.#drivers.find(name, 'node');
    if (driver === undefined)
      throw new Error(`the node service of the CSI driver ${name} is not ready on this node`);
    return driver;
  }

  /** Returns the driver of a record, and the record's paths as the driver sees them. */
  #callOf(record: MountRecord) {
    const { endpoint, stages } = this.#find(record.driver);
    const inDriver = (path: string) => join(endpoint.driverDir, relative(endpoint.hostDir, path));
    return {
      endpoint,
      stages,
      volumeId: record.driverVolumeId,
      stagingTargetPath: stages ? inDriver(record.staging) : '',
      targetPath: inDriver(record.target),
    };
  }
}

async function mountsBelow(path: string): Promise<string[]> {
  const points = mountPoints(await readFile('/proc/self/mountinfo', 'utf8'));
  return points.filter((point) => point === path || point.startsWith(`${path}/`));
}

/** Throws if anything is still mounted at the path. Files that the driver has left there are never deleted. */
async function removeMountPoint(path: string): Promise<void> {
  const [mounted] = await mountsBelow(path);
  if (mounted !== undefined) throw new Error(`the driver has left ${mounted} mounted`);
  await rmdir(path).catch((error: NodeJS.ErrnoException) => {
    if (!['ENOENT', 'ENOTDIR', 'ENOTEMPTY'].includes(error.code ?? '')) throw error;
  });
}
