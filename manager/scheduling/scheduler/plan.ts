import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { NetworkCapability } from '../../../shared/model/network/capabilities.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { other, type Reason } from '../../../shared/reasons/codes.ts';
import type { PlacementRules } from '../../model/services/placement-labels.ts';
import type { StorageView } from '../../model/volumes/claims.ts';
import type { SlotData } from '../../model/volumes/locations/slot-volumes.ts';
import type { VolumeSet } from '../../model/volumes/locations/volume-set.ts';
import type { Home } from '../../safety/home.ts';
import type { Transfer } from '../../safety/transfers.ts';
import type { AffinityRule } from './affinity.ts';
import type { Domain } from './candidate-index.ts';
import type { ClusterView } from './cluster-view.ts';
import { type Filter, type NodeInfo, passesAll } from './filter.ts';
import { type FilterOptions, filtersOf, holdReason } from './filters.ts';
import { chooseGeneric } from './generic.ts';
import { NodeIndexes } from './node-indexes.ts';
import { Overlay } from './overlay.ts';
import { type Refusal, refusalFor, refusalOn } from './refusal.ts';
import { needOf, roomFilter } from './room.ts';
import { type Candidate, FAILURES_TO_AVOID, rankOf, rerank, spreadSubjects } from './spread.ts';
import { type Branch, buildTree } from './spread-tree.ts';
import type { NodeUsage } from './usage.ts';
import { VolumeLedger } from './volume-ledger.ts';

/** Tasks that the filters treat identically. They have the same service, spec version and preassigned node, if any. */
export type Group = Readonly<{
  key: string;
  serviceId: string;
  /** The other services of its availability group. The spread counts their tasks like those of the service. */
  memberIds?: readonly string[] | undefined;
  /** The group's tasks. The list is never empty. */
  tasks: readonly Task[];
  /** The preassigned node, for tasks of a global service. */
  nodeId?: string | undefined;
  /** Required plugins, as `Type/name`. */
  plugins?: readonly string[];
  neighbours?: readonly AffinityRule[];
  rules?: PlacementRules | undefined;
  networkNeeds?: readonly NetworkCapability[];
  /** Ids of the tasks whose predecessor in the slot is still stopping on the node that has the slot's volumes. */
  heldAtVolume?: ReadonlySet<string>;
  /**
   * If these tasks replace tasks that move to another node, the node of each old task. Placement preferences count the
   * old tasks as already gone.
   */
  relievedNodeIds?: readonly string[];
  /** By node, the number of the service's tasks that stop once their replacements run. The spread does not count them. */
  outgoing?: ReadonlyMap<string, number> | undefined;
  /**
   * The nodes that already have the image, if the outgoing tasks have another one. These nodes win a tie of the spread, and
   * their outgoing tasks do not count towards their load.
   */
  imageNodeIds?: ReadonlySet<string> | undefined;
  /** Set if the task creates local volumes for a stack. `nodeId` is where the stack already has some. */
  stackData?: Readonly<{ stack: string; nodeId: string | undefined }> | undefined;
  /** The transfers whose data is switching. The tasks that they cover wait. */
  transfers?: readonly Pick<Transfer, 'covers' | 'holdReason'>[] | undefined;
  /** Set if all tasks would use outdated data, or that of a server in a one-off task. */
  dataHold?: Reason | undefined;
  /** The local volumes and host paths of the tasks' slot. */
  data?: readonly SlotData[] | undefined;
  /** Returns the node of a copy that a task prefers, if no copy ties it to a node. */
  copyNodeOf?: (task: Task) => string | undefined;
  /** Returns the nodes under disk pressure on which tasks can restart if no other node accepts them, by task id. */
  restartNodes?: (waiting: readonly Task[]) => ReadonlyMap<string, string>;
  /** The cluster volumes and their claims. Set only if the tasks mount a cluster volume. */
  storage?: StorageView | undefined;
  /** The volumes that earlier placements have taken. By default, the planner tracks them until the round ends. */
  ledger?: VolumeLedger | undefined;
  /** The reason why the tasks cannot run in a drill. */
  drillObstacle?: string | undefined;
  /** True if the service's tasks are being moved, so that they do not return to the nodes of their predecessors. */
  isMoving?: boolean;
  /** True if the autoscaler has added tasks to the service. It did so for the room that it saw, so room and idle CPU rank first. */
  isElastic?: boolean;
  /** The recorded local volumes and the placement group of the tasks, and where they allow the tasks to start. */
  local?: Readonly<{ set: VolumeSet; home: Home }>;
}> &
  Pick<
    FilterOptions,
    | 'ignoresDrain'
    | 'ignoresPressureOn'
    | 'deleting'
    | 'setFilters'
    | 'hold'
    | 'needsInbound'
    | 'homeNodeId'
    | 'needsRoom'
    | 'needsIdleCpu'
    | 'settledTasks'
  >;

export type Decision =
  | Readonly<{ kind: 'assign'; task: Task; nodeId: string }>
  | (Readonly<{ kind: 'wait'; task: Task; group: Group }> & Refusal);

/** Spreads the tasks of each group evenly over the nodes. Every placement takes the earlier ones into account. */
export function plan(cluster: ClusterView, groups: readonly Group[]): Decision[] {
  const planner = new Planner(cluster);
  return groups.flatMap((group) => planner.place(group));
}

export function groupKey(task: Task): string {
  return task.serviceId === '' || isPreStart(task)
    ? `task/${task.id}`
    : `${task.serviceId}/${task.specVersion}`;
}

function besideLocalData(filters: readonly Filter[]): Filter[] {
  return filters.filter(({ yieldsToLocalData }) => !yieldsToLocalData);
}

export function candidateOf(
  cluster: ClusterView,
  node: Node,
  usage: NodeUsage,
  group: Pick<
    Group,
    | 'key'
    | 'serviceId'
    | 'memberIds'
    | 'outgoing'
    | 'imageNodeIds'
    | 'tasks'
    | 'isElastic'
    | 'settledTasks'
  >,
): Candidate {
  const failing = cluster.failures(node.id, group.key) >= FAILURES_TO_AVOID;
  const [task] = group.tasks;
  const {
    bytes = 0,
    usedBytes,
    startup,
  } = task === undefined ? {} : needOf(task, usage.sizes, group.settledTasks);
  const need = { bytes, usedBytes, startup, isFirst: group.isElastic === true };
  const hasImage = group.imageNodeIds?.has(node.id);
  const uncountedTasks = hasImage ? (group.outgoing?.get(node.id) ?? 0) : 0;
  const locality = hasImage === undefined ? undefined : { hasImage, uncountedTasks };
  return rankOf(node, usage, spreadCount(node.id, usage, group), failing, need, locality);
}

/** Returns the number of a node's tasks that belong to the service or to its availability group. */
function spreadCount(
  nodeId: string,
  { tasksOfService }: NodeUsage,
  { serviceId, memberIds, outgoing }: Pick<Group, 'serviceId' | 'memberIds' | 'outgoing'>,
): number {
  const own = Math.max(0, (tasksOfService.get(serviceId) ?? 0) - (outgoing?.get(nodeId) ?? 0));
  return memberIds?.reduce((sum, id) => sum + (tasksOfService.get(id) ?? 0), own) ?? own;
}

/**
 * Places groups of tasks in rounds, and keeps its indexes of the nodes from one round to the next. The cluster can change
 * only between rounds, and each change must be reported with `nodeChanged`.
 */
export class Planner {
  /** The cluster, including this round's placements. */
  readonly #cluster: Overlay;
  readonly #tasksOfService: ((serviceId: string) => Iterable<Task>) | undefined;
  readonly #indexes: NodeIndexes;
  /** The nodes that have received tasks in this round, by service id. */
  readonly #addedTo = new Map<string, string[]>();
  /** The node on which this round has created local volumes, by stack. */
  readonly #dataNodes = new Map<string, string>();
  /** The cluster volumes that this round has placed. */
  #ledger: VolumeLedger | undefined;

  /**
   * `tasksOfService` must return at least the service's tasks that the cluster's usage counts. Without it, placement
   * preferences and affinities search all nodes for those tasks.
   */
  constructor(cluster: ClusterView, tasksOfService?: (serviceId: string) => Iterable<Task>) {
    this.#cluster = new Overlay(cluster);
    this.#tasksOfService = tasksOfService;
    this.#indexes = new NodeIndexes(this.#cluster);
  }

  /** The total number of times that a node was evaluated, as a measure of the work done. */
  get evaluations(): number {
    return this.#indexes.evaluations;
  }

  /** Records that a node was added, changed or removed, or that its usage has changed. */
  nodeChanged(nodeId: string): void {
    this.#indexes.nodeChanged(nodeId);
  }

  /** Frees the memory that speeds up the retries of unschedulable groups. */
  forgetRefusals(): void {
    this.#indexes.forgetRefusals();
  }

  /** Counts a task towards the node's usage until the round ends. */
  reserve(nodeId: string, task: Task): void {
    this.#cluster.add(nodeId, task);
    this.#indexes.nodeChanged(nodeId);
    const nodeIds = this.#addedTo.get(task.serviceId);
    if (nodeIds === undefined) this.#addedTo.set(task.serviceId, [nodeId]);
    else nodeIds.push(nodeId);
  }

  /** Undoes the reservation of a task on its own node. */
  release(task: Task): void {
    this.#cluster.remove(task);
    this.#indexes.nodeChanged(task.nodeId);
  }

  /** Returns a node with its usage, including this round's placements. */
  seen(nodeId: string): NodeInfo | undefined {
    const node = this.#cluster.node(nodeId);
    return node && this.#infoOf(node);
  }

  /** Discards the round's placements and reservations. Placements reach the cluster when they are committed. */
  endRound(): void {
    this.#addedTo.clear();
    this.#dataNodes.clear();
    this.#ledger = undefined;
    for (const nodeId of this.#cluster.reset()) this.#indexes.nodeChanged(nodeId);
  }

  /** Returns a decision for each task of the group. */
  place(group: Group): Decision[] {
    if (!group.transfers?.length || group.hold !== undefined) return this.#placeFree(group);
    const held: Decision[] = [];
    const tasks = group.tasks.filter((task) => {
      const transfer = group.transfers?.find(({ covers }) => covers(task));
      if (transfer) held.push({ kind: 'wait', task, group, ...refusalFor(transfer.holdReason) });
      return transfer === undefined;
    });
    return [...held, ...this.#placeFree(held.length === 0 ? group : { ...group, tasks })];
  }

  #placeFree(group: Group): Decision[] {
    const decisions = this.#placeByRules(group);
    const waiting = decisions.flatMap(({ kind, task }) => (kind === 'wait' ? task : []));
    const restartNodes = waiting.length > 0 ? group.restartNodes?.(waiting) : undefined;
    if (!restartNodes?.size) return decisions;
    return decisions.map((decision) => {
      const { task } = decision;
      const nodeId = restartNodes.get(task.id);
      if (nodeId === undefined) return decision;
      const [second] = this.#placeByRules({ ...group, tasks: [task], ignoresPressureOn: [nodeId] });
      return second?.kind === 'assign' ? second : decision;
    });
  }

  #placeByRules(group: Group): Decision[] {
    const [first] = group.tasks;
    if (first === undefined) return [];
    const hold: Reason | undefined =
      group.hold === undefined ? group.dataHold : holdReason(group.hold);
    if (hold !== undefined) {
      const refusal = refusalFor(hold);
      return group.tasks.map((task) => ({ kind: 'wait', task, group, ...refusal }));
    }
    const ledger = this.#ledgerOf(group);
    const options = ledger?.optionsOf(first);
    if (typeof options === 'string') {
      const refusal = refusalFor({
        code: 'no-suitable-node',
        summary: [other(options)],
        details: [],
      });
      return group.tasks.map((task) => ({ kind: 'wait', task, group, ...refusal }));
    }
    const filters = filtersOf(first, { ...group, ledger, seen: (id) => this.#nodesOfService(id) });
    if (group.nodeId !== undefined) return this.#placeOn(group, group.nodeId, filters);
    const { home, set } = group.local ?? {};
    if (home !== undefined && home.kind !== 'anywhere') {
      const atHome = set?.locations.length ? besideLocalData(filters) : filters;
      return group.tasks.map((task) => this.#placeAtHome(group, task, home, atHome));
    }
    const decisions: Decision[] = [];
    const atData = filters.filter(({ yieldsToData }) => !yieldsToData);
    let tasks = set?.locations.length
      ? group.tasks
      : this.#placeAtVolumes(group, besideLocalData(atData), decisions);
    if (ledger !== undefined && !group.isMoving) {
      tasks = tasks.filter((task) => {
        const decision = this.#follow(group, task, ledger.previousNodeOf(task), atData);
        if (decision !== undefined) decisions.push(decision);
        return decision === undefined;
      });
    }
    if (tasks.length > 0) this.#placeNearData(group, tasks, filters, decisions);
    return decisions;
  }

  /** Keeps the local volumes of a stack on one node if they fit, so that the loss of another node does not stop it. */
  #placeNearData(
    group: Group,
    tasks: readonly Task[],
    filters: readonly Filter[],
    decisions: Decision[],
  ): void {
    const { stackData } = group;
    const [task, second] = tasks;
    if (stackData === undefined || task === undefined || second !== undefined) {
      this.#placeAnywhere(group, tasks, filters, decisions);
      return;
    }
    const { stack, nodeId = this.#dataNodes.get(stack) } = stackData;
    const near = this.#follow(group, task, nodeId, this.#withRoomIfAny(task, nodeId, filters));
    if (near === undefined) this.#placeAnywhere(group, tasks, filters, decisions);
    else decisions.push(near);
    const last = decisions.at(-1);
    if (nodeId === undefined && last?.kind === 'assign') this.#dataNodes.set(stack, last.nodeId);
  }

  /** Adds the filter for room if the node has no room for the task, and another suitable node has. */
  #withRoomIfAny(
    task: Task,
    nodeId: string | undefined,
    filters: readonly Filter[],
  ): readonly Filter[] {
    const [room, seen] = [roomFilter(task), this.seen(nodeId ?? '')];
    if (seen === undefined || room.passes(seen)) return filters;
    const strict = [...filters, room];
    return Iterator.from(this.#indexes.nodes()).some((other) => passesAll(strict, other))
      ? strict
      : filters;
  }

  #ledgerOf({ storage, ledger }: Group): VolumeLedger | undefined {
    if (storage === undefined || ledger !== undefined) return ledger;
    this.#ledger ??= new VolumeLedger(storage);
    return this.#ledger;
  }

  /** Places a task on the node that its volumes favor, if the task fits there. */
  #follow(
    group: Group,
    task: Task,
    nodeId: string | undefined,
    filters: readonly Filter[],
  ): Decision | undefined {
    const node = nodeId === undefined ? undefined : this.#cluster.node(nodeId);
    if (node === undefined || !passesAll(filters, this.#infoOf(node))) return undefined;
    if (this.#cluster.failures(node.id, group.key) >= FAILURES_TO_AVOID) return undefined;
    const decision = this.#assign(group, task, node);
    for (const filter of filters) filter.placed?.(node);
    return decision;
  }

  #placeOn(group: Group, nodeId: string, filters: readonly Filter[]): Decision[] {
    const node = this.#cluster.node(nodeId);
    const home = group.local?.set.locations.length ? group.local.home : undefined;
    return group.tasks.map((task): Decision => {
      const seen = node && this.#infoOf(node);
      if (seen === undefined || !passesAll(filters, seen))
        return { kind: 'wait', task, group, ...refusalOn(seen, filters) };
      // Another copy can have become current while the task waited for the reboot of its node.
      if (home?.kind === 'wait' || (home?.kind === 'node' && home.nodeId !== nodeId)) {
        const refusal = refusalFor({ code: 'awaits-volumes', text: home.reason });
        return { kind: 'wait', task, group, ...refusal };
      }
      return this.#assign(group, task, seen.node);
    });
  }

  #placeAtHome(
    group: Group,
    task: Task,
    home: Exclude<Home, { kind: 'anywhere' }>,
    filters: readonly Filter[],
  ): Decision {
    const wait = (reason: Reason): Decision => ({
      kind: 'wait',
      task,
      group,
      ...refusalFor(reason),
    });
    const node = home.kind === 'node' ? this.#cluster.node(home.nodeId) : undefined;
    if (home.kind === 'wait' || node === undefined)
      return wait({ code: 'awaits-volumes', text: home.reason });
    const seen = this.#infoOf(node);
    const failed = filters.find((filter) => !filter.passes(seen));
    if (failed === undefined) return this.#assign(group, task, node);
    const cause = failed.detail(seen);
    return wait({ code: 'home-unsuitable', home: home.reason, cause, move: home.move });
  }

  /**
   * Schedules tasks that no record binds to a node on the node that has their copy. Returns the remaining
   * tasks, which can go anywhere.
   */
  #placeAtVolumes(
    group: Group,
    filters: readonly Filter[],
    decisions: Decision[],
  ): readonly Task[] {
    const cluster = this.#cluster;
    const rule = group.rules?.volume;
    if (rule === 'ignore') return group.tasks;
    return group.tasks.filter((task) => {
      const nodeId = group.copyNodeOf?.(task) ?? task.volumeNodeId;
      if (nodeId === undefined) return true;
      const node = cluster.node(nodeId);
      const seen = node && { node, usage: cluster.usage(node.id) };
      const failed = seen && filters.find((filter) => !filter.passes(seen));
      const isFailing = cluster.failures(nodeId, group.key) >= FAILURES_TO_AVOID;
      if (seen && failed === undefined && (rule === 'require' || !isFailing)) {
        decisions.push(this.#assign(group, task, seen.node));
        for (const filter of filters) filter.placed?.(seen.node);
        return false;
      }
      // Waiting for the slot's previous task to stop only helps if capacity is the sole obstacle.
      const lacksCapacity =
        seen && filters.every((filter) => filter.changes || filter.passes(seen));
      const isHeld = !isFailing && lacksCapacity && group.heldAtVolume?.has(task.id);
      if (rule !== 'require' && !isHeld) return true;
      const name = node?.description?.hostname ?? nodeId;
      const cause = (seen && failed?.detail(seen)) ?? other('which was removed');
      const home = `the volumes of this slot are on ${name}`;
      const refusal = refusalFor({ code: 'home-unsuitable', home, cause });
      decisions.push({ kind: 'wait', task, group, ...refusal });
      return false;
    });
  }

  #placeAnywhere(
    group: Group,
    tasks: readonly Task[],
    filters: readonly Filter[],
    decisions: Decision[],
  ): void {
    const tree = this.#indexes.fitsNowhere(filters) ? undefined : this.#treeOf(group, filters);
    const changing = filters.filter((filter) => filter.changes);
    const spreading = filters.filter((filter) => filter.placed !== undefined);
    let refusal: Refusal | undefined;
    for (const task of tasks) {
      while (spreading.length > 0 && this.#isClosed(spreading, tree?.best())) tree?.drop();
      if (tree?.best() === undefined) {
        refusal ??= this.#indexes.refusal(filters);
        decisions.push({ kind: 'wait', task, group, ...refusal });
        continue;
      }
      tree.place((candidate) => {
        const { node } = candidate;
        decisions.push(this.#assign(group, task, node));
        for (const filter of spreading) filter.placed?.(node);
        const seen = this.#infoOf(node);
        rerank(candidate, seen.usage, spreadCount(node.id, seen.usage, group));
        return passesAll(changing, seen);
      });
    }
  }

  #treeOf(group: Group, filters: readonly Filter[]): Branch {
    const subjects = spreadSubjects(group.tasks[0]?.spec?.placement?.spreadOver ?? []);
    const index = this.#indexes.candidates(filters, subjects, group.rules?.order ?? 'spread');
    const tasksIn = new Map<Domain, number>();
    if (subjects.length > 0) {
      for (const serviceId of [group.serviceId, ...(group.memberIds ?? [])]) {
        for (const { node, usage } of this.#nodesOfService(serviceId)) {
          const count = usage.tasksOfService.get(serviceId);
          if (count !== undefined) index.addTo(tasksIn, node, count);
        }
      }
      for (const id of group.relievedNodeIds ?? []) {
        const node = this.#cluster.node(id);
        if (node !== undefined) index.addTo(tasksIn, node, -1);
      }
      for (const [id, count] of group.outgoing ?? []) {
        const node = this.#cluster.node(id);
        if (node !== undefined) index.addTo(tasksIn, node, -count);
      }
    }
    const remaining = filters.filter((filter) => !filter.isStatic);
    return buildTree(index, tasksIn, (row) => {
      this.#indexes.evaluations += 1;
      if (!passesAll(remaining, row)) return undefined;
      return candidateOf(this.#cluster, row.node, row.usage, group);
    });
  }

  /** Reports whether an earlier placement of this group has made the candidate fail a filter. */
  #isClosed(filters: readonly Filter[], candidate: Candidate | undefined): boolean {
    return candidate !== undefined && !passesAll(filters, this.#infoOf(candidate.node));
  }

  /** Adds a task to the node's usage. The decision has the task with its generic resources and cluster volumes. */
  #assign(group: Group, task: Task, node: Node): Decision {
    const assignedResources = chooseGeneric(task, node, this.#cluster.usage(node.id));
    const sized = assignedResources.length === 0 ? task : { ...task, assignedResources };
    const placed = this.#ledgerOf(group)?.place(sized, node, group.tasks[0]) ?? sized;
    this.reserve(node.id, placed);
    return { kind: 'assign', task: placed, nodeId: node.id };
  }

  /** Returns at least the nodes that have tasks of the service. */
  #nodesOfService(serviceId: string): Iterable<NodeInfo> {
    if (this.#tasksOfService === undefined) return this.#indexes.nodes();
    const nodeIds = new Set(this.#addedTo.get(serviceId));
    let tasksLeft = this.#indexes.nodeCount;
    for (const { nodeId } of this.#tasksOfService(serviceId)) {
      // It is cheaper to search all nodes if the service has more tasks than there are nodes.
      if (tasksLeft-- === 0) return this.#indexes.nodes();
      nodeIds.add(nodeId);
    }
    return this.#indexes.nodes(nodeIds);
  }

  #infoOf(node: Node): NodeInfo {
    return { node, usage: this.#cluster.usage(node.id) };
  }
}
