import { NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import type { NodeLoad } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Service, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { nanoCpusOf } from '../../../shared/model/node/size.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { isDataMount } from '../../../shared/model/volume/classify.ts';
import { type LossSource, nodeLossesOf } from '../../problems/server-loss.ts';
import type { Mirror } from '../../scheduling/scheduler/mirror.ts';
import { Overlay } from '../../scheduling/scheduler/overlay.ts';
import { type Decision, type Group, groupKey } from '../../scheduling/scheduler/plan.ts';
import { relocate } from '../../scheduling/scheduler/relocation.ts';
import { isOnNode } from '../../scheduling/scheduler/usage.ts';

/** A node takes over load only up to this share of its CPUs, which is below the share at which its saturation ends. */
const MAX_CPU_SHARE = 0.7;
/** A smaller load per task is that of an idle one. */
const IDLE_CORES = 0.02;

export type SpareView = Readonly<{
  /** The current loads, by node id. */
  loads: Readonly<Record<string, NodeLoad>>;
  mirror: Mirror;
  tasksOfNode: (nodeId: string) => Iterable<Task>;
  /** Ids of the pool nodes that are candidates for removal. */
  pool: readonly string[];
  /** Reports whether a service is global. Its tasks do not need to move. */
  isEverywhere: (serviceId: string) => boolean;
  /** Reports whether the services of a node would continue elsewhere with their data. */
  isDispensable: (nodeId: string) => boolean;
  pluginsOf: (task: Task) => readonly string[];
  /** Returns the unassigned task that would replace a task on another node. */
  replacementOf: (task: Task) => Task;
}>;

/**
 * Returns pool nodes that can be removed together because the scheduler could place their tasks on the remaining nodes,
 * and those are expected to have the memory and the CPU time. Nodes with the fewest tasks are tried first.
 */
export function spareNodes(view: SpareView): Set<string> {
  const cluster = new Overlay(view.mirror);
  const isMoving = (task: Task) =>
    isOnNode(task) && isWanted(task.desiredState) && !view.isEverywhere(task.serviceId);
  const tasks = new Map(view.pool.map((id) => [id, [...view.tasksOfNode(id)].filter(isMoving)]));
  const spare = new Set<string>();
  const cpu = new CpuAccount(view);
  const count = (id: string) => tasks.get(id)?.length ?? 0;
  for (const id of [...view.pool].sort((a, b) => count(a) - count(b) || (a < b ? -1 : 1))) {
    const moving = tasks.get(id) ?? [];
    if (moving.some(hasAnonymousVolume)) continue;
    const others = [...cluster.nodes()].filter((node) => node.id !== id && !spare.has(node.id));
    const { decisions, overfull } = relocate(cluster, others, groupsOf(moving, view), view.mirror);
    if (overfull.length > 0 || decisions.some(({ kind }) => kind === 'wait')) continue;
    if (moving.length > 0 && !view.isDispensable(id)) continue;
    if (!cpu.move(id, decisions)) continue;
    spare.add(id);
    for (const decision of decisions) {
      if (decision.kind !== 'assign') continue;
      cluster.add(decision.nodeId, decision.task);
      tasks.get(decision.nodeId)?.push(decision.task);
    }
  }
  return spare;
}

/** The cores that the containers of each node use, including those that it would take over. */
class CpuAccount {
  readonly #view: SpareView;
  readonly #added = new Map<string, number>();

  constructor(view: SpareView) {
    this.#view = view;
  }

  /** Divides a node's load evenly among its moving tasks. Returns false, and changes nothing, if a destination cannot carry its part. */
  move(nodeId: string, decisions: readonly Decision[]): boolean {
    const each = this.#used(nodeId) / Math.max(1, decisions.length);
    const placed = decisions.filter((decision) => decision.kind === 'assign');
    const parts = [...Map.groupBy(placed, (one) => one.nodeId)].map(
      ([id, own]) => [id, each * own.length] as const,
    );
    const isTooMuch = ([id, cores]: (typeof parts)[number]) =>
      this.#view.mirror.node(id)?.description?.isCpuSaturated ||
      (each > IDLE_CORES && this.#used(id) + cores > MAX_CPU_SHARE * this.#size(id));
    if (parts.some(isTooMuch)) return false;
    for (const [id, cores] of parts) this.#added.set(id, (this.#added.get(id) ?? 0) + cores);
    return true;
  }

  #used(nodeId: string): number {
    const load = this.#view.loads[nodeId];
    return (
      (load?.containersCpu ?? load?.cpu ?? 0) * this.#size(nodeId) + (this.#added.get(nodeId) ?? 0)
    );
  }

  #size(nodeId: string): number {
    return nanoCpusOf(this.#view.mirror.node(nodeId)?.description) / NANO_CPUS_PER_CPU;
  }
}

/**
 * Returns a function that applies the answer to "what if this node is lost". The tasks and the data of global services go with
 * every removed node.
 */
export function dispensableCheck(source: LossSource): (nodeId: string) => boolean {
  let lossOf: ReturnType<typeof nodeLossesOf> | undefined;
  return (nodeId) => {
    lossOf ??= nodeLossesOf(source, isMovable);
    const { ties, memory, dataDoubts } = lossOf(nodeId);
    // A drain does not wait for a partition policy.
    const isFree = ties.every(({ cause }) => cause === 'delay');
    return isFree && dataDoubts.length === 0 && memory?.grade === 'fits';
  };
}

const isMovable = ({ spec }: Service) => spec?.mode?.$case !== 'global';

/** A service survives the loss of such a volume, but no saving justifies its deletion. */
function hasAnonymousVolume({ spec }: Task): boolean {
  return (
    spec?.container?.mounts.some(
      (mount) =>
        mount.type === 'volume' &&
        (mount.source === '' || mount.source.includes('{{')) &&
        isDataMount(mount),
    ) ?? false
  );
}

function groupsOf(tasks: readonly Task[], { pluginsOf, replacementOf }: SpareView): Group[] {
  const groups = Map.groupBy(tasks.map(replacementOf), groupKey);
  return [...groups].flatMap(([key, members]) => {
    const [first] = members;
    if (first === undefined) return [];
    return [{ key, serviceId: first.serviceId, tasks: members, plugins: pluginsOf(first) }];
  });
}
