import { unreclaimableBytes } from '../../containers/usage/size.ts';
import { interfaceBytes, keyedNumber, openConnections, wholeNumber } from './cgroup-text.ts';
import type { Resources } from './types.ts';

/**
 * The cgroup file for each metric, by cgroup version. `controller` only matters on v1, where each controller has its
 * own hierarchy.
 */
export const CONTAINER_FILES = {
  1: {
    cpu: { controller: 'cpuacct', file: 'cpuacct.usage' },
    memory: { controller: 'memory', file: 'memory.usage_in_bytes' },
    memoryStat: { controller: 'memory', file: 'memory.stat' },
    pids: { controller: 'pids', file: 'pids.current' },
  },
  2: {
    cpu: { controller: '', file: 'cpu.stat' },
    memory: { controller: '', file: 'memory.current' },
    memoryStat: { controller: '', file: 'memory.stat' },
    pids: { controller: '', file: 'pids.current' },
  },
} as const;

export type ContainerFile = keyof (typeof CONTAINER_FILES)[1];

/**
 * The contents of a container's cgroup files, without those that the host does not have. `network` is
 * /proc/PID/net/dev, and `snmp` is /proc/PID/net/snmp.
 */
export type ContainerTexts = Readonly<Partial<Record<ContainerFile | 'network' | 'snmp', string>>>;

const NS_PER_US = 1_000;

/**
 * Parses a container's cgroup and network counter files. If a file is missing or malformed, its metric is undefined,
 * never 0.
 */
export function resourcesOf(version: 1 | 2, texts: ContainerTexts): Resources {
  return {
    cpuNs: cpuNs(version, texts.cpu),
    memoryBytes: workingSet(version, texts),
    sizeBytes: unreclaimableBytes(version, texts.memoryStat ?? ''),
    networkBytes: texts.network === undefined ? undefined : interfaceBytes(texts.network),
    pids: texts.pids === undefined ? undefined : wholeNumber(texts.pids),
    openConnections: texts.snmp === undefined ? undefined : openConnections(texts.snmp),
  };
}

function cpuNs(version: 1 | 2, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (version === 1) return wholeNumber(text);
  const us = keyedNumber(text, 'usage_usec');
  return us === undefined ? undefined : us * NS_PER_US;
}

function workingSet(version: 1 | 2, { memory, memoryStat }: ContainerTexts): number | undefined {
  if (memory === undefined || memoryStat === undefined) return undefined;
  const used = wholeNumber(memory);
  // On v1, the key without `total_` excludes child cgroups.
  const inactive = keyedNumber(memoryStat, version === 1 ? 'total_inactive_file' : 'inactive_file');
  if (used === undefined || inactive === undefined) return undefined;
  // Memory usage and memory.stat are read at different moments, so the difference can be negative.
  return Math.max(0, used - inactive);
}
