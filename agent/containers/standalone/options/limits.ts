import { ShoalError } from '../../../../shared/errors.ts';
import type { LimitFacts } from '../../runtime/cgroups/cgroup-limits.ts';
import { enforceableLimits } from '../../runtime/cgroups/enforceable-limits.ts';
import type { BlockLimits } from '../../runtime/options.ts';
import type { ContainerResources } from '../../runtime/types.ts';
import type { LimitsRequest } from './host-config.ts';

/** Docker's minimum memory limit. A container cannot start with less. */
const MIN_MEMORY = 6 * 1024 * 1024;

/**
 * Converts the requested resource limits using Docker's rules and messages. Invalid limits throw `invalid-argument`,
 * and limits that this host does not support are dropped with a warning. `isUpdate` means that the request changes an
 * existing container.
 */
export function limitsOf(
  requested: LimitsRequest,
  host: LimitFacts,
  isUpdate = false,
): { resources: ContainerResources; warnings: string[] } {
  const { resources, warnings } = enforceableLimits(
    {
      ...memoryOf(requested, isUpdate),
      ...cpuOf(requested, host),
      block: blockOf(requested),
      pids: Math.max(requested.pidsLimit ?? 0, 0),
    },
    host.abilities,
  );
  if (resources.oomKillDisable && requested.memory === 0) {
    warnings.push(
      'OOM killer is disabled for the container, but no memory limit is set, this can result in the system running out of resources.',
    );
  }
  return { resources, warnings };
}

function memoryOf(requested: LimitsRequest, isUpdate: boolean) {
  const { memory, memoryReservation, memorySwap, memorySwappiness = -1 } = requested;
  rejectIf(memory !== 0 && memory < MIN_MEMORY, 'Minimum memory limit allowed is 6MB');
  rejectIf(
    requested.kernelMemory !== 0 || requested.kernelMemoryTcp !== 0,
    'kernel memory limits are not supported (deprecated since Linux 5.4): use --memory, which includes kernel memory',
  );
  rejectIf(
    memory > 0 && memorySwap > 0 && memorySwap < memory,
    'Minimum memoryswap limit should be larger than memory limit, see usage',
  );
  rejectIf(
    memory === 0 && memorySwap > 0 && !isUpdate,
    'You should always set the Memory limit when using Memoryswap limit, see usage',
  );
  rejectIf(
    memorySwappiness < -1 || memorySwappiness > 100,
    `Invalid value: ${memorySwappiness}, valid memory swappiness range is 0-100`,
  );
  rejectIf(
    memoryReservation !== 0 && memoryReservation < MIN_MEMORY,
    'Minimum memory reservation allowed is 6MB',
  );
  rejectIf(
    memory > 0 && memory < memoryReservation,
    'Minimum memory limit can not be less than memory reservation limit, see usage',
  );
  return {
    memoryBytes: memory,
    memoryReservationBytes: memoryReservation,
    ...(memorySwap !== 0 ? { memorySwapBytes: memorySwap } : {}),
    ...(memorySwappiness >= 0 ? { memorySwappiness } : {}),
    ...(requested.oomKillDisable ? { oomKillDisable: true } : {}),
  };
}

function cpuOf(requested: LimitsRequest, host: LimitFacts) {
  const { nanoCpus, cpuPeriod, cpuQuota, cpuShares } = requested;
  const { cpuRealtimePeriod, cpuRealtimeRuntime, cpusetCpus, cpusetMems } = requested;
  const conflict = (name: string) =>
    `Conflicting options: Nano CPUs and CPU ${name} cannot both be set`;
  rejectIf(nanoCpus > 0 && cpuPeriod > 0, conflict('Period'));
  rejectIf(nanoCpus > 0 && cpuQuota > 0, conflict('Quota'));
  rejectIf(
    nanoCpus < 0 || nanoCpus > host.cpus * 1e9,
    `range of CPUs is from 0.01 to ${host.cpus}.00, as there are only ${host.cpus} CPUs available`,
  );
  rejectIf(cpuShares < 0, `invalid CPU shares (${cpuShares}): value must be a positive integer`);
  rejectIf(
    cpuPeriod !== 0 && (cpuPeriod < 1_000 || cpuPeriod > 1_000_000),
    'CPU cfs period can not be less than 1ms (i.e. 1000) or larger than 1s (i.e. 1000000)',
  );
  rejectIf(cpuQuota > 0 && cpuQuota < 1_000, 'CPU cfs quota can not be less than 1ms (i.e. 1000)');
  rejectIf(
    cpuRealtimePeriod !== 0 && cpuRealtimeRuntime > cpuRealtimePeriod,
    'cpu real-time runtime cannot be higher than cpu real-time period',
  );
  rejectIf(
    requested.cpuCount !== 0 || requested.cpuPercent !== 0,
    onWindows('CpuCount and CpuPercent'),
  );
  checkSet('cpus', 'CPUs', cpusetCpus, host.processors);
  checkSet('mems', 'memory nodes', cpusetMems, host.memoryNodes);
  return {
    nanoCpus,
    ...(cpuShares > 0 ? { cpuShares } : {}),
    ...(cpuPeriod !== 0 ? { cpuPeriodUs: cpuPeriod } : {}),
    ...(cpuQuota !== 0 ? { cpuQuotaUs: cpuQuota } : {}),
    ...(cpuRealtimePeriod !== 0 ? { realtimePeriodUs: cpuRealtimePeriod } : {}),
    ...(cpuRealtimeRuntime !== 0 ? { realtimeRuntimeUs: cpuRealtimeRuntime } : {}),
    ...(cpusetCpus !== '' ? { cpuset: cpusetCpus } : {}),
    ...(cpusetMems !== '' ? { memoryNodes: cpusetMems } : {}),
  };
}

function blockOf(requested: LimitsRequest): BlockLimits {
  const { blkioWeight } = requested;
  rejectIf(
    blkioWeight !== 0 && (blkioWeight < 10 || blkioWeight > 1000),
    'Range of blkio weight is from 10 to 1000',
  );
  rejectIf(
    requested.ioMaximumBandwidth !== 0 || requested.ioMaximumIOps !== 0,
    'Invalid QoS settings: linux does not support Maximum IO Bandwidth or Maximum IO IOps',
  );
  const throttle = (
    field: 'readBytes' | 'writeBytes' | 'readOperations' | 'writeOperations',
    given: readonly Readonly<{ path: string; rate: number }>[],
  ) =>
    given.length > 0
      ? { [field]: Object.fromEntries(given.map(({ path, rate }) => [path, rate])) }
      : {};
  return {
    ...(blkioWeight > 0 ? { weight: blkioWeight } : {}),
    ...(requested.blkioWeightDevice.length > 0
      ? {
          weights: Object.fromEntries(
            requested.blkioWeightDevice.map(({ path, weight }) => [path, weight]),
          ),
        }
      : {}),
    ...throttle('readBytes', requested.blkioDeviceReadBps),
    ...throttle('writeBytes', requested.blkioDeviceWriteBps),
    ...throttle('readOperations', requested.blkioDeviceReadIOps),
    ...throttle('writeOperations', requested.blkioDeviceWriteIOps),
  };
}

function checkSet(field: string, what: string, requested: string, available: string): void {
  if (requested === '') return;
  const wanted = numbersIn(requested);
  rejectIf(wanted === undefined, `Invalid value ${requested} for cpuset ${field}`);
  const availableSet = new Set(numbersIn(available));
  rejectIf(
    (wanted ?? []).some((number) => !availableSet.has(number)),
    `Requested ${what} are not available - requested ${requested}, available: ${available}`,
  );
}

const MAX_PROCESSORS = 8192;

/** Parses a cpuset list such as `0-2,4`. Returns undefined if it is invalid. */
function numbersIn(set: string): number[] | undefined {
  const numbers: number[] = [];
  for (const part of set.split(',')) {
    const [, first, last = first] = /^\s*(\d+)(?:-(\d+))?\s*$/.exec(part) ?? [];
    const [low, high] = [Number(first), Number(last)];
    if (first === undefined || high < low || high > MAX_PROCESSORS) return undefined;
    for (let number = low; number <= high; number += 1) numbers.push(number);
  }
  return numbers;
}

function onWindows(fields: string): string {
  return `invalid option: ${fields} are only supported for Windows containers`;
}

function rejectIf(isInvalid: boolean, message: string): void {
  if (isInvalid) throw new ShoalError('invalid-argument', message);
}
