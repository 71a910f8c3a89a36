import { ShoalError } from '../../../../shared/errors.ts';
import type { BlockLimits } from '../options.ts';
import type { HostDevices } from '../spec/devices.ts';
import type { OciBlockIo, OciResources } from '../spec/oci.ts';
import type { ContainerResources } from '../types.ts';
import type { CgroupSupport } from './cgroup-limits.ts';
import { enforceableLimits } from './enforceable-limits.ts';

const CPU_PERIOD_US = 100_000;

/**
 * Converts a container's limits to OCI resources, which the OCI runtime translates for either cgroup version. Limits
 * that the host does not support would make the start fail, so they are left out.
 */
export function ociLimits(
  requested: ContainerResources,
  host: Readonly<{ abilities: CgroupSupport; devices: HostDevices }>,
): Omit<OciResources, 'devices'> {
  const limits = enforceableLimits(requested, host.abilities).resources;
  const memory = memoryLimits(limits, host.abilities.SwapLimit);
  const cpu = cpuLimits(limits);
  return {
    ...(isEmpty(memory) ? {} : { memory }),
    ...(isEmpty(cpu) ? {} : { cpu }),
    ...(limits.pids > 0 ? { pids: { limit: limits.pids } } : {}),
    ...(limits.block === undefined
      ? {}
      : { blockIO: blockLimits(limits.block, host.devices, host.abilities) }),
  };
}

function memoryLimits(
  {
    memoryBytes,
    memoryReservationBytes,
    memorySwapBytes,
    memorySwappiness,
    oomKillDisable,
  }: ContainerResources,
  swapLimit: boolean,
): NonNullable<OciResources['memory']> {
  // As in Docker, a container gets as much swap as memory by default.
  const swap = memorySwapBytes ?? defaultSwapBytes(memoryBytes);
  return {
    ...(memoryBytes > 0 ? { limit: memoryBytes } : {}),
    ...(swap > 0 && swapLimit ? { swap } : {}),
    ...(memoryReservationBytes > 0 ? { reservation: memoryReservationBytes } : {}),
    ...(memorySwappiness === undefined ? {} : { swappiness: memorySwappiness }),
    ...(oomKillDisable ? { disableOOMKiller: true } : {}),
  };
}

function cpuLimits(limits: ContainerResources): NonNullable<OciResources['cpu']> {
  const { nanoCpus, cpuShares, cpuPeriodUs, cpuQuotaUs, cpuset, memoryNodes } = limits;
  const { realtimePeriodUs, realtimeRuntimeUs } = limits;
  return {
    ...(cpuShares ? { shares: cpuShares } : {}),
    ...(nanoCpus > 0
      ? { quota: Math.round((nanoCpus * CPU_PERIOD_US) / 1e9), period: CPU_PERIOD_US }
      : {}),
    ...(cpuQuotaUs ? { quota: cpuQuotaUs } : {}),
    ...(cpuPeriodUs ? { period: cpuPeriodUs } : {}),
    ...(realtimePeriodUs ? { realtimePeriod: realtimePeriodUs } : {}),
    ...(realtimeRuntimeUs ? { realtimeRuntime: realtimeRuntimeUs } : {}),
    ...(cpuset ? { cpus: cpuset } : {}),
    ...(memoryNodes ? { mems: memoryNodes } : {}),
  };
}

/** Returns the device paths that block I/O limits name. */
export function limitedDevices({ block }: ContainerResources): string[] {
  return Object.values(block ?? {}).flatMap((limit) =>
    typeof limit === 'object' ? Object.keys(limit) : [],
  );
}

/** Converts block I/O limits. Throws `invalid-argument` if a path is not a device. */
function blockLimits(
  limits: BlockLimits,
  devices: HostDevices,
  abilities: CgroupSupport,
): OciBlockIo {
  const perDevice = <Field extends string>(
    byPath: Readonly<Record<string, number>> = {},
    field: Field,
  ) =>
    Object.entries(byPath).map(([path, value]) => {
      const [device] = devices.at(path) ?? [];
      if (device === undefined || device.path !== '') {
        throw new ShoalError('invalid-argument', `stat ${path}: no such file or directory`);
      }
      const { major, minor } = device;
      return { major, minor, [field]: value } as { major: number; minor: number } & Record<
        Field,
        number
      >;
    });
  const weights = perDevice(limits.weights, 'weight');
  return {
    ...(limits.weight ? { weight: limits.weight } : {}),
    // runc ignores weights that cannot take effect, but crun fails to start the container.
    weightDevice: abilities.AppliesDeviceWeights ? weights : [],
    throttleReadBpsDevice: perDevice(limits.readBytes, 'rate'),
    throttleWriteBpsDevice: perDevice(limits.writeBytes, 'rate'),
    throttleReadIOPSDevice: perDevice(limits.readOperations, 'rate'),
    throttleWriteIOPSDevice: perDevice(limits.writeOperations, 'rate'),
  };
}

function isEmpty(part: object): boolean {
  return Object.keys(part).length === 0;
}

/** Returns Docker's default limit for memory plus swap: twice the memory limit, capped so that it can be stored. */
export function defaultSwapBytes(memoryBytes: number): number {
  return Math.min(memoryBytes * 2, Number.MAX_SAFE_INTEGER);
}
