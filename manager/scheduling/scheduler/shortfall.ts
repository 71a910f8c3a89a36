import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sizeOfNode } from '../../../shared/model/node/size.ts';
import { type Claim, claimOf, genericUnits, type NodeUsage } from './usage.ts';

/** Reports whether a node has fewer resources than its tasks reserve, which happens when the node shrinks. */
export function isOverbooked(node: Node, usage: NodeUsage): boolean {
  return shortfallOf(node, usage).size > 0;
}

/** Amounts by resource name. */
type Amounts = ReadonlyMap<string, number>;

function amountsOf({ nanoCpus, memoryBytes, generic, hostPorts }: Claim): Amounts {
  return new Map([
    ['cpu', nanoCpus],
    ['memory', memoryBytes],
    ...generic.map(([kind, units]) => [`generic ${kind}`, units] as const),
    ...hostPorts.map((port) => [`port ${port}`, 1] as const),
  ]);
}

/**
 * Returns how much of each resource the node lacks for its current tasks, plus the additional resources `needs` if
 * given.
 */
function shortfallOf({ description }: Node, usage: NodeUsage, needs?: Claim): Amounts {
  const has = description?.resources;
  const wanted = needs === undefined ? undefined : amountsOf(needs);
  const shortfall = new Map<string, number>();
  const compare = (name: string, used: number, capacity: number) => {
    const missing = used + (wanted?.get(name) ?? 0) - capacity;
    if (missing > 0) shortfall.set(name, missing);
  };
  // A limit on the containers keeps further tasks away, but stops none that runs.
  const size = needs === undefined ? has : sizeOfNode(description);
  compare('cpu', usage.reservedNanoCpus, size?.nanoCpus ?? 0);
  compare('memory', usage.reservedMemoryBytes, size?.memoryBytes ?? 0);
  const units = new Map(genericUnits(has));
  const kinds = [...usage.generic.keys(), ...(needs?.generic ?? []).map(([kind]) => kind)];
  for (const kind of new Set(kinds)) {
    compare(`generic ${kind}`, usage.generic.get(kind) ?? 0, units.get(kind) ?? 0);
  }
  for (const port of needs?.hostPorts ?? []) {
    compare(`port ${port}`, usage.hostPorts.get(port) ?? 0, 1);
  }
  return shortfall;
}

/**
 * Returns a function that scores how much stopping a task would help. The score is the fraction of each missing
 * resource that the task would free, summed over the resources.
 */
export function reliefOn(node: Node, usage: NodeUsage, needs?: Claim): (task: Task) => number {
  const shortfall = shortfallOf(node, usage, needs);
  return (task) => {
    const amounts = amountsOf(claimOf(task));
    let sum = 0;
    for (const [name, missing] of shortfall) sum += Math.min(1, (amounts.get(name) ?? 0) / missing);
    return sum;
  };
}
