import { ShoalError } from '../../../../shared/errors.ts';
import type { BlockLimits } from '../options.ts';
import type { ContainerResources } from '../types.ts';
import type { CgroupSupport } from './cgroup-limits.ts';

export type EnforceableLimits = Readonly<{ resources: ContainerResources; warnings: string[] }>;

type Supported = (ability: keyof CgroupSupport, isRequested: boolean, warning: string) => boolean;

const THROTTLES = {
  readBytes: 'BPS read',
  writeBytes: 'BPS write',
  readOperations: 'IOPS read',
  writeOperations: 'IOPS write',
} as const;

/**
 * Adapts the limits of a task or a standalone container to the host's cgroup controllers, with Docker's rules and
 * messages. An unsupported limit is discarded with a warning. The exceptions are a number of CPUs and real-time
 * scheduling, which throw `invalid-argument`.
 */
export function enforceableLimits(
  requested: ContainerResources,
  abilities: CgroupSupport,
): EnforceableLimits {
  if (requested.nanoCpus > 0 && !abilities.CpuCfsQuota) {
    throw new ShoalError(
      'invalid-argument',
      'NanoCPUs can not be set, as your kernel does not support CPU CFS scheduler or the cgroup is not mounted',
    );
  }
  if ((requested.realtimePeriodUs || requested.realtimeRuntimeUs) && !abilities.CpuRealtime) {
    throw new ShoalError('invalid-argument', 'kernel does not support CPU real-time scheduler');
  }
  const warnings: string[] = [];
  const isSupported: Supported = (ability, isRequested, warning) => {
    if (isRequested && !abilities[ability]) warnings.push(warning);
    return abilities[ability];
  };
  const { block: requestedBlock = {}, ...others } = requested;
  const resources = cpuLimits(memoryLimits(others, isSupported), isSupported);
  const block = blockLimits(requestedBlock, isSupported);
  const hasPids = isSupported(
    'PidsLimit',
    requested.pids > 0,
    'Your kernel does not support PIDs limit capabilities or the cgroup is not mounted. PIDs limit discarded.',
  );
  return {
    resources: {
      ...resources,
      pids: hasPids ? requested.pids : 0,
      ...(Object.keys(block).length > 0 && { block }),
    },
    warnings,
  };
}

function memoryLimits(requested: ContainerResources, isSupported: Supported): ContainerResources {
  const { memorySwapBytes, memorySwappiness, oomKillDisable, ...others } = requested;
  const hasMemory = isSupported(
    'MemoryLimit',
    requested.memoryBytes > 0,
    'Your kernel does not support memory limit capabilities or the cgroup is not mounted. Limitation discarded.',
  );
  const hasSwap = isSupported(
    'SwapLimit',
    hasMemory && requested.memoryBytes > 0 && memorySwapBytes !== -1,
    'Your kernel does not support swap limit capabilities or the cgroup is not mounted. Memory limited without swap.',
  );
  const hasSwappiness = isSupported(
    'MemorySwappiness',
    memorySwappiness !== undefined,
    'Your kernel does not support memory swappiness capabilities or the cgroup is not mounted. Memory swappiness discarded.',
  );
  const hasReservation = isSupported(
    'MemoryReservation',
    requested.memoryReservationBytes > 0,
    'Your kernel does not support memory soft limit capabilities or the cgroup is not mounted. Limitation discarded.',
  );
  const canDisableOomKill = isSupported(
    'OomKillDisable',
    oomKillDisable === true,
    'Your kernel does not support OomKillDisable. OomKillDisable discarded.',
  );
  return {
    ...others,
    ...(!hasMemory && { memoryBytes: 0 }),
    ...(!hasReservation && { memoryReservationBytes: 0 }),
    ...(memorySwapBytes !== undefined &&
      (hasSwap || memorySwapBytes === -1) && { memorySwapBytes }),
    ...(hasSwappiness && memorySwappiness !== undefined && { memorySwappiness }),
    ...(canDisableOomKill && oomKillDisable && { oomKillDisable }),
  };
}

function cpuLimits(requested: ContainerResources, isSupported: Supported): ContainerResources {
  const { cpuPeriodUs, cpuQuotaUs, cpuShares, cpuset, memoryNodes, ...others } = requested;
  const hasCfs = isSupported(
    'CpuCfsQuota',
    Boolean(cpuPeriodUs || cpuQuotaUs),
    'Your kernel does not support CPU CFS scheduler. CPU period/quota discarded.',
  );
  const hasShares = isSupported(
    'CPUShares',
    Boolean(cpuShares),
    'Your kernel does not support CPU shares or the cgroup is not mounted. Shares discarded.',
  );
  const hasSets = isSupported(
    'CPUSet',
    Boolean(cpuset || memoryNodes),
    'Your kernel does not support cpuset or the cgroup is not mounted. Cpuset discarded.',
  );
  return {
    ...others,
    ...(hasShares && cpuShares ? { cpuShares } : {}),
    ...(hasCfs && cpuPeriodUs ? { cpuPeriodUs } : {}),
    ...(hasCfs && cpuQuotaUs ? { cpuQuotaUs } : {}),
    ...(hasSets && cpuset ? { cpuset } : {}),
    ...(hasSets && memoryNodes ? { memoryNodes } : {}),
  };
}

function blockLimits(requested: BlockLimits, isSupported: Supported): BlockLimits {
  const { weight, weights } = requested;
  const hasWeight = isSupported(
    'BlkioWeight',
    Boolean(weight),
    'Your kernel does not support Block I/O weight or the cgroup is not mounted. Weight discarded.',
  );
  const hasWeights = isSupported(
    'BlkioWeightDevice',
    weights !== undefined,
    'Your kernel does not support Block I/O weight_device or the cgroup is not mounted. Weight-device discarded.',
  );
  const throttles = Object.entries(THROTTLES).flatMap(([field, name]) => {
    const rates = requested[field as keyof typeof THROTTLES];
    const warning = `Your kernel does not support ${name} limit or the cgroup is not mounted. Block I/O ${name} limit discarded.`;
    return rates && isSupported('BlkioThrottle', true, warning) ? [[field, rates]] : [];
  });
  return {
    ...(hasWeight && weight ? { weight } : {}),
    ...(hasWeights && weights && { weights }),
    ...Object.fromEntries(throttles),
  };
}
