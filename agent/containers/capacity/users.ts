// Finds the largest users of a host's memory.
import { MIB } from '../../../shared/docker/units.ts';
import type { MemoryUser } from '../../../shared/gen/shoal/v1/objects.ts';
import { SERVICE_NAME_LABEL } from '../../../shared/labels/names.ts';
import type { ContainerConfig } from '../runtime/types.ts';
import type { MemoryReading, Pool } from './reading.ts';

export type ContainerUse = Readonly<{ config: ContainerConfig; bytes: number }>;

const MAX_USERS = 3;
/** A user with a smaller share of the node's size cannot explain a shortage. */
const MIN_SHARE = 0.02;

/** Returns the name of a task's service, or that of a standalone container. */
export function userName({ standalone, labels, name }: ContainerConfig): string {
  return standalone ? `container ${name}` : (labels[SERVICE_NAME_LABEL] ?? name);
}

/** Returns the largest users, with the tasks of each service summed. `victim` has the usage before an OOM kill. */
export function largestUsers(
  containers: readonly ContainerUse[],
  { host, limited, totalBytes }: MemoryReading,
  victim?: ContainerUse,
): MemoryUser[] {
  const sum = (uses: readonly ContainerUse[]) => uses.reduce((all, { bytes }) => all + bytes, 0);
  const survivors = containers.filter(({ config }) => config.id !== victim?.config.id);
  const all = victim ? [...survivors, victim] : survivors;
  // The pools are read after the containers, so they can already lack the memory of the victim.
  const otherBytes = ({ usedBytes }: Pool) => Math.max(0, usedBytes - sum(containers));
  const usedShare = (pool: Pool) => (otherBytes(pool) + sum(all)) / pool.totalBytes;
  const fullest = limited.reduce((a, b) => (usedShare(b) > usedShare(a) ? b : a), host);
  const byName = Map.groupBy(all, ({ config }) => userName(config));
  return [
    ...Array.from(byName, ([name, uses]) => ({ name, bytes: sum(uses), tasks: uses.length })),
    { name: '', bytes: otherBytes(fullest), tasks: 0 },
  ]
    .filter(({ bytes }) => bytes >= MIN_SHARE * totalBytes)
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, MAX_USERS)
    .map((user) => ({ ...user, bytes: MIB * Math.round(user.bytes / MIB) }));
}

/** Reports whether two lists differ enough to justify a Raft write. */
export function differMuch(before: readonly MemoryUser[], now: readonly MemoryUser[]): boolean {
  const [largest] = now;
  const earlierBytes = before.find(({ name }) => name === largest?.name)?.bytes ?? 0;
  return largest !== undefined && Math.abs(largest.bytes - earlierBytes) > 0.2 * earlierBytes;
}
