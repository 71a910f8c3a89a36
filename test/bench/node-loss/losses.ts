// Loses each node of a workload in turn, and replays the eighth day on the survivors.
import type { MemoryGrade } from '../../../shared/docker/api/server-loss.ts';
import { gradesOf, type Placement, type Policy, shoal } from './policies.ts';
import { LEARNING_STEPS } from './trace.ts';
import { type Tenant, totalOf, type Workload } from './workload.ts';

/** A node is overloaded if it lacks memory for 15 minutes. */
const OVERLOAD_STEPS = 3;

export type Loss = Readonly<{
  /** The product's prediction, which depends only on what the leader knows before the loss. */
  grade: MemoryGrade | undefined;
  isOverloaded: boolean;
  /** True if even one node with the memory of both survivors would be overloaded. */
  isUnavoidable: boolean;
}>;

/** With `isRedeployed`, a release on the seventh day replaces all tasks without data at once. */
export function lossesOf(workload: Workload, policy: Policy, isRedeployed: boolean): Loss[] {
  const { capacities, tenants } = workload;
  const all = [...capacities.keys()];
  const deployed = policy({
    ...workload,
    nodeIds: all,
    running: new Map(),
    withoutCopy: new Map(),
    isMeasured: false,
  });
  const known = { ...workload, withoutCopy: nodesWithoutCopy(deployed, all), isMeasured: true };
  const withData = new Map([...deployed].filter(([{ hasData }]) => hasData));
  const before = isRedeployed ? policy({ ...known, nodeIds: all, running: withData }) : deployed;
  const grades = policy === shoal ? gradesOf({ ...known, nodeIds: all, running: before }) : [];
  return all.map((lostId, index) => {
    const nodeIds = all.filter((id) => id !== lostId);
    const running = new Map([...before].filter(([, id]) => id !== lostId));
    const after = policy({ ...known, nodeIds, running });
    const bytesOf = (id: string) => capacities.get(id) ?? 0;
    return {
      grade: grades[index],
      isOverloaded: nodeIds.some((id) =>
        overloads(
          tenants.filter((one) => after.get(one) === id),
          bytesOf(id),
        ),
      ),
      isUnavoidable: overloads(
        tenants,
        nodeIds.reduce((sum, id) => sum + bytesOf(id), 0),
      ),
    };
  });
}

/** The second copies of a node's volumes alternate between the other nodes. They are placed before any measurement. */
function nodesWithoutCopy(deployed: Placement, nodeIds: readonly string[]): Placement {
  const entries = nodeIds.flatMap((home) => {
    const others = nodeIds.filter((id) => id !== home);
    const own = [...deployed].filter(([{ hasData }, id]) => hasData && id === home);
    return own.map(([tenant], index) => [tenant, others[index % others.length] ?? ''] as const);
  });
  return new Map(entries);
}

function overloads(tenants: readonly Tenant[], capacityBytes: number): boolean {
  let steps = 0;
  for (const bytes of totalOf(tenants).subarray(LEARNING_STEPS)) {
    steps = bytes > capacityBytes ? steps + 1 : 0;
    if (steps >= OVERLOAD_STEPS) return true;
  }
  return false;
}
