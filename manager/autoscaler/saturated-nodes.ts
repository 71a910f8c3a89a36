import { NANO_CPUS_PER_CPU } from '../../shared/docker/units.ts';
import { nanoCpusOf } from '../../shared/model/node/size.ts';
import { immovableReason, isPacked } from '../scheduling/rebalancer/decide.ts';
import { policyOf } from '../scheduling/rebalancer/policy.ts';
import type { RoomCheck } from '../scheduling/scheduler/account.ts';
import type { ReadView } from '../store/types.ts';
import type { Saturation } from './types.ts';
import type { WatchedService } from './watched-service.ts';

/** Returns the number of cores of each node whose CPUs are saturated. */
export function saturatedNodes(view: ReadView): Map<string, number> {
  const cores = new Map<string, number>();
  for (const { id, description } of view.all('node')) {
    if (description?.isCpuSaturated) cores.set(id, nanoCpusOf(description) / NANO_CPUS_PER_CPU);
  }
  return cores;
}

/** Returns undefined unless at least half of the service's ready tasks run on saturated nodes. */
export function saturationOf(
  view: ReadView,
  saturated: ReadonlyMap<string, number>,
  { service, tasks, replicas }: WatchedService,
  roomFor: RoomCheck,
): Saturation | undefined {
  if (saturated.size === 0) return undefined;
  const affected = tasks.readyNodeIds().filter((id) => saturated.has(id));
  if (affected.length === 0 || affected.length < tasks.ready / 2) return undefined;
  const nodeIds = [...new Set(affected)];
  const isRebalanced =
    policyOf(service) !== undefined &&
    immovableReason(view, service) === undefined &&
    !isPacked(view);
  return {
    cores: nodeIds.reduce((sum, id) => sum + (saturated.get(id) ?? 0), 0),
    hasIdleNode: roomFor(service, replicas + 1, { needsIdleCpu: true }) === undefined,
    canMove: isRebalanced && affected.length > nodeIds.length,
  };
}
