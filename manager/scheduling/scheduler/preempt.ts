import type { Node, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { CSI_ID_LABEL } from '../../../shared/labels/names.ts';
import { sizeOfNode } from '../../../shared/model/node/size.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { slotName } from '../../../shared/model/service/task-name.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { DEFAULT_MAX_PREEMPTED } from '../../model/services/placement-labels.ts';
import type { ClusterView } from './cluster-view.ts';
import type { Filter } from './filter.ts';
import { filtersOf } from './filters.ts';
import { Overlay } from './overlay.ts';
import { type Group, Planner } from './plan.ts';
import { isOverbooked, reliefOn } from './shortfall.ts';
import { type Claim, claimOf, isOnNode, MutableUsage, type NodeUsage } from './usage.ts';
import { VolumeLedger } from './volume-ledger.ts';

/** The tasks that currently occupy the nodes, and the priorities of their services. */
export interface Occupancy {
  on(nodeId: string): Iterable<Task>;
  priorityOf(serviceId: string): number;
  /** The lowest priority of any service. */
  readonly leastPriority: number;
  /** Returns how many tasks of the service can stop without leaving fewer running than a rolling update would. */
  spareOf(serviceId: string): number;
  /** Returns a key that is equal for the services whose tasks count towards the same `spareOf`. */
  budgetKeyOf(serviceId: string): string;
}

export type Victim = Readonly<{ victim: Task; reason: Reason }>;
/** A pending task that will fit on a node once the stopping tasks there have terminated. */
export type Expected = Readonly<{ task: Task; nodeId: string }>;
export type Preemption = Readonly<{
  /** The tasks to preempt, each with a reason that names the preempting task. */
  victims: readonly Victim[];
  expected: readonly Expected[];
}>;

/**
 * Chooses tasks to stop on an overcommitted node so that the remaining reservations fit, within each service's update
 * limits.
 */
export function victimsOfOverbooking(
  cluster: ClusterView,
  occupancy: Occupancy,
  node: Node,
): readonly Task[] {
  const usage = new MutableUsage(projected(cluster, occupancy).usage(node.id));
  const open = [...occupancy.on(node.id)].filter(canStop);
  const fits = () => !isOverbooked(node, usage);
  const spareOf = (id: string) => occupancy.spareOf(id);
  const bounds = { most: open.length, occupancy, spareOf, isPartial: true };
  return fewest(node, open, usage, fits, bounds) ?? [];
}

/**
 * Chooses tasks to preempt for pending tasks of higher priority. For each pending task, picks the node on which the
 * fewest tasks must be preempted, preferring tasks of low priority. Tasks that are already stopping count as gone, so a
 * task that waits for them preempts no further tasks. Evaluates at most `maxEvaluations` nodes, and leaves the
 * remaining tasks for a later round.
 */
export function preempt(
  cluster: ClusterView,
  occupancy: Occupancy,
  groups: readonly Group[],
  maxEvaluations: number,
): Preemption {
  const later = new Overlay(projected(cluster, occupancy));
  const planner = new Planner(later);
  const preempted: Victim[] = [];
  const expected: Expected[] = [];
  const expect = (task: Task, nodeId: string, placed = task) => {
    later.add(nodeId, placed);
    planner.nodeChanged(nodeId);
    expected.push({ task, nodeId });
  };
  const taken = new Map<string, number>();
  const spareOf = (id: string) =>
    occupancy.spareOf(id) - (taken.get(occupancy.budgetKeyOf(id)) ?? 0);
  const priority = ({ serviceId }: Group) => occupancy.priorityOf(serviceId);
  let evaluationsLeft = maxEvaluations;
  const { leastPriority } = occupancy;
  // Skip groups of the lowest priority, which can neither preempt tasks nor reserve capacity. Most long-pending tasks
  // are in these groups.
  const eligible = groups.filter((group) => priority(group) > leastPriority);
  // The ledger spans all tasks, so that two tasks do not both preempt others for the same volume.
  const storage = eligible.find((group) => group.storage)?.storage;
  const ledger = storage && new VolumeLedger(storage);
  for (const given of eligible.sort((a, b) => priority(b) - priority(a))) {
    const group = given.storage === undefined ? given : { ...given, ledger };
    for (const task of group.tasks) {
      if (evaluationsLeft <= 0) return { victims: preempted, expected };
      const nodes = [...nodesOf(cluster, group, task)];
      evaluationsLeft -= 2 * nodes.length;
      const [decision] = planner.place({ ...group, tasks: [task] });
      planner.endRound();
      if (decision?.kind === 'assign') {
        expect(task, decision.nodeId, decision.task);
        continue;
      }
      const seen = () => nodes.map((node) => ({ node, usage: later.usage(node.id) }));
      const filters = filtersOf(task, { ...group, seen });
      const victimsOf = (node: Node) =>
        victimsOn(node, later, group, filters, { occupancy, spareOf });
      const best = cheapest(nodes, victimsOf, occupancy);
      // The tasks of a group are equivalent, so the remaining ones cannot be placed either.
      if (best === undefined) break;
      for (const victim of best.victims) {
        const priority = occupancy.priorityOf(task.serviceId);
        const ownPriority = occupancy.priorityOf(victim.serviceId);
        preempted.push({
          victim,
          reason: { code: 'preempted', by: slotName(task), priority, ownPriority },
        });
        const key = occupancy.budgetKeyOf(victim.serviceId);
        taken.set(key, (taken.get(key) ?? 0) + 1);
        later.remove(victim);
      }
      group.ledger?.place(task, best.node);
      expect(task, best.node.id);
    }
  }
  return { victims: preempted, expected };
}

/** Returns a view of the future cluster, in which all stopping tasks have terminated. */
function projected(cluster: ClusterView, occupancy: Occupancy): ClusterView {
  const known = new Map<string, NodeUsage>();
  const project = (nodeId: string) => {
    const usage = new MutableUsage(cluster.usage(nodeId));
    for (const task of occupancy.on(nodeId)) {
      if (!isWanted(task.desiredState) && isOnNode(task)) usage.subtract(claimOf(task));
    }
    known.set(nodeId, usage);
    return usage;
  };
  return {
    nodes: () => cluster.nodes(),
    node: (id) => cluster.node(id),
    usage: (id) => known.get(id) ?? project(id),
    failures: (id, key) => cluster.failures(id, key),
  };
}

function nodesOf(cluster: ClusterView, group: Group, task: Task): Iterable<Node> {
  const home = group.local?.home;
  if (home?.kind === 'wait') return [];
  const nodeId =
    (home?.kind === 'node' ? home.nodeId : group.nodeId) ??
    (group.rules?.volume === 'require' ? task.volumeNodeId : undefined);
  if (nodeId === undefined) return cluster.nodes();
  const node = cluster.node(nodeId);
  return node === undefined ? [] : [node];
}

type Choice = Readonly<{ node: Node; victims: readonly Task[] }>;

function cheapest(
  nodes: readonly Node[],
  victimsOf: (node: Node) => readonly Task[] | undefined,
  occupancy: Occupancy,
): Choice | undefined {
  const highestPriority = ({ victims }: Choice) =>
    Math.max(...victims.map(({ serviceId }) => occupancy.priorityOf(serviceId)));
  let best: Choice | undefined;
  for (const node of nodes) {
    const victims = victimsOf(node);
    if (victims === undefined) continue;
    const choice = { node, victims };
    const order =
      best === undefined
        ? -1
        : victims.length - best.victims.length ||
          highestPriority(choice) - highestPriority(best) ||
          (node.id < best.node.id ? -1 : 1);
    if (order < 0) best = choice;
  }
  return best;
}

/** Returns the tasks to preempt on a node, or undefined if no allowed preemption makes a task of the group fit. */
function victimsOn(
  node: Node,
  later: ClusterView,
  group: Group,
  filters: readonly Filter[],
  { occupancy, spareOf }: Pick<Bounds, 'occupancy' | 'spareOf'>,
): readonly Task[] | undefined {
  const most = group.rules?.displaces ?? DEFAULT_MAX_PREEMPTED;
  if (most === 0) return undefined;
  const usage = new MutableUsage(later.usage(node.id));
  const fits = () => filters.every((filter) => filter.passes({ node, usage }));
  if (!filters.every((filter) => filter.changes || filter.passes({ node, usage })))
    return undefined;
  const own = occupancy.priorityOf(group.serviceId);
  const open = [...occupancy.on(node.id)].filter(
    (task) =>
      canStop(task) && occupancy.priorityOf(task.serviceId) < own && spareOf(task.serviceId) > 0,
  );
  const [first] = group.tasks;
  const needs = first && claimOf(first);
  return fewest(node, open, usage, fits, { most, occupancy, spareOf, needs });
}

/** CSI drivers are never stopped, because the volumes of other tasks depend on them. A step cannot be repeated. */
function canStop(task: Task): boolean {
  if (isPreStart(task)) return false;
  return isOnNode(task) && isWanted(task.desiredState) && !(CSI_ID_LABEL in task.serviceLabels);
}

type Bounds = Readonly<{
  most: number;
  occupancy: Occupancy;
  spareOf: (serviceId: string) => number;
  /** The resources of the task to place. If undefined, only the node's current tasks must fit. */
  needs?: Claim | undefined;
  /** If true, returns the tasks that can be stopped even if that does not free enough. */
  isPartial?: boolean;
}>;

/**
 * Greedily chooses a small set of tasks to stop. Each step picks a single task that frees enough, or else the task that
 * frees the most of the missing resources. Subtracts the chosen tasks from `usage`.
 */
function fewest(
  node: Node,
  open: readonly Task[],
  usage: MutableUsage,
  fits: () => boolean,
  { most, occupancy, spareOf, needs, isPartial = false }: Bounds,
): readonly Task[] | undefined {
  const chosen: Task[] = [];
  const sizeOf = sizeOn(node);
  const keyOf = ({ serviceId }: Task) => occupancy.budgetKeyOf(serviceId);
  const frees = (task: Task) => {
    usage.subtract(claimOf(task));
    const isEnough = fits();
    usage.add(claimOf(task));
    return isEnough;
  };
  while (!fits()) {
    if (chosen.length === most) return undefined;
    const reliefOf = reliefOn(node, usage, needs);
    const left = open.filter(
      (task) =>
        !chosen.includes(task) &&
        // Skip tasks that free none of the missing resources. They would be stopped and rescheduled in a loop.
        (!isPartial || reliefOf(task) > 0) &&
        chosen.filter((other) => keyOf(other) === keyOf(task)).length < spareOf(task.serviceId),
    );
    const sufficient = left.filter(frees).sort(
      (a, b) =>
        occupancy.priorityOf(a.serviceId) - occupancy.priorityOf(b.serviceId) ||
        sizeOf(a) - sizeOf(b) ||
        // Prefer the newest task, which loses the least work.
        (b.meta?.createdAtMs ?? 0) - (a.meta?.createdAtMs ?? 0) ||
        (a.id < b.id ? -1 : 1),
    );
    const next =
      sufficient[0] ??
      left
        .map((task) => ({ task, relief: reliefOf(task), size: sizeOf(task) }))
        .sort((a, b) => b.relief - a.relief || b.size - a.size || (a.task.id < b.task.id ? -1 : 1))
        .at(0)?.task;
    if (next === undefined) return isPartial ? chosen : undefined;
    chosen.push(next);
    usage.subtract(claimOf(next));
  }
  // A task that was chosen later can free enough to make stopping an earlier one unnecessary.
  return chosen.filter((task) => {
    usage.add(claimOf(task));
    if (fits()) return false;
    usage.subtract(claimOf(task));
    return true;
  });
}

/** Returns a function that sizes a task as the larger of its shares of the node's CPU and memory. */
function sizeOn({ description }: Node): (task: Task) => number {
  const { nanoCpus, memoryBytes } = sizeOfNode(description);
  return (task) => {
    const claim = claimOf(task);
    const parts = [claim.nanoCpus / (nanoCpus || 1), claim.memoryBytes / (memoryBytes || 1)];
    return Math.max(...parts);
  };
}
