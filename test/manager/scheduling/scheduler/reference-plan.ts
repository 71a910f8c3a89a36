// The placement algorithm without any index. It filters and ranks all nodes for each group, and searches all candidates
// for each task. `Planner` must make exactly the same decisions.

import type { ClusterView } from '../../../../manager/scheduling/scheduler/cluster-view.ts';
import type { Filter, NodeInfo } from '../../../../manager/scheduling/scheduler/filter.ts';
import { filtersOf } from '../../../../manager/scheduling/scheduler/filters.ts';
import { chooseGeneric } from '../../../../manager/scheduling/scheduler/generic.ts';
import {
  candidateOf,
  type Decision,
  type Group,
} from '../../../../manager/scheduling/scheduler/plan.ts';
import type { Expected } from '../../../../manager/scheduling/scheduler/preempt.ts';
import { refusalFor } from '../../../../manager/scheduling/scheduler/refusal.ts';
import {
  BEFORE,
  type Candidate,
  FAILURES_TO_AVOID,
  spreadSubjects,
} from '../../../../manager/scheduling/scheduler/spread.ts';
import { claimOf, MutableUsage } from '../../../../manager/scheduling/scheduler/usage.ts';
import type { Node, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Subject, subjectValue } from '../../../../shared/model/service/constraint.ts';
import { other } from '../../../../shared/reasons/codes.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';

/** Places the groups by descending priority, and reserves the capacity that tasks of higher priority wait for. */
export function referencePlan(
  cluster: ClusterView,
  groups: readonly Group[],
  expected: readonly Expected[] = [],
  priorityOf: (serviceId: string) => number = () => 0,
): Decision[] {
  const round = new ReferenceRound(cluster);
  const levels = [...new Set(groups.map(({ serviceId }) => priorityOf(serviceId)))];
  let above = Number.POSITIVE_INFINITY;
  for (const level of levels.sort((a, b) => b - a)) {
    for (const { task, nodeId } of expected) {
      const priority = priorityOf(task.serviceId);
      const isPlaced = round.decisions.some((d) => d.kind === 'assign' && d.task.id === task.id);
      if (priority > level && priority <= above && !isPlaced)
        round.usage(nodeId).add(claimOf(task));
    }
    above = level;
    for (const group of groups) if (priorityOf(group.serviceId) === level) round.place(group);
  }
  return round.decisions;
}

class ReferenceRound {
  readonly decisions: Decision[] = [];
  readonly #cluster: ClusterView;
  readonly #usage = new Map<string, MutableUsage>();

  constructor(cluster: ClusterView) {
    this.#cluster = cluster;
  }

  usage(nodeId: string): MutableUsage {
    const usage = this.#usage.get(nodeId) ?? new MutableUsage(this.#cluster.usage(nodeId));
    this.#usage.set(nodeId, usage);
    return usage;
  }

  place(group: Group): void {
    const [first] = group.tasks;
    if (first === undefined) return;
    const all = [...this.#cluster.nodes()].map((node) => ({ node, usage: this.usage(node.id) }));
    const filters = filtersOf(first, { ...group, seen: () => all });
    const nodes = all.filter(({ node }) => (group.nodeId ?? node.id) === node.id);
    const atVolume = filters.filter(({ yieldsToLocalData }) => !yieldsToLocalData);
    const tasks =
      group.nodeId === undefined
        ? group.tasks.filter((task) => !this.#placeAtVolume(group, task, atVolume, all))
        : group.tasks;
    const subjects = spreadSubjects(first.spec?.placement?.spreadOver ?? []);
    for (const task of tasks) {
      const candidates = nodes
        .filter((seen) => filters.every((filter) => filter.passes(seen)))
        .map(({ node, usage }) => candidateOf(this.#cluster, node, usage, group));
      const best = bestOf(candidates, all, subjects, group);
      if (best !== undefined)
        this.#assign(task, best.node, group.nodeId === undefined ? filters : []);
      else this.decisions.push({ kind: 'wait', task, group, ...refusalOf(nodes, filters) });
    }
  }

  /** Returns false if the task can go anywhere. */
  #placeAtVolume(group: Group, task: Task, filters: readonly Filter[], all: NodeInfo[]): boolean {
    const rule = group.rules?.volume ?? 'prefer';
    if (rule === 'ignore' || task.volumeNodeId === undefined) return false;
    const nameOf = (id: string) => this.#cluster.node(id)?.description?.hostname ?? id;
    const wait = (err: string) => {
      this.decisions.push({ kind: 'wait', task, group, ...refusalFor(other(err)) });
      return true;
    };
    const seen = all.find(({ node }) => node.id === task.volumeNodeId);
    const failed = seen && filters.find((filter) => !filter.passes(seen));
    const isFailing = this.#cluster.failures(task.volumeNodeId, group.key) >= FAILURES_TO_AVOID;
    if (seen && failed === undefined && (rule === 'require' || !isFailing)) {
      this.#assign(task, seen.node, filters);
      return true;
    }
    const lacksCapacity = seen && filters.every((filter) => filter.changes || filter.passes(seen));
    const isHeld = !isFailing && lacksCapacity && group.heldAtVolume?.has(task.id);
    if (rule !== 'require' && !isHeld) return false;
    const why =
      seen === undefined ? 'which was removed' : failed && reasonText(failed.detail(seen));
    const name = nameOf(task.volumeNodeId);
    return wait(`no suitable node (the volumes of this slot are on ${name}: ${why})`);
  }

  #assign(task: Task, node: Node, filters: readonly Filter[]): void {
    const usage = this.usage(node.id);
    const assignedResources = chooseGeneric(task, node, usage);
    const placed = assignedResources.length === 0 ? task : { ...task, assignedResources };
    usage.add(claimOf(placed));
    for (const filter of filters) filter.placed?.(node);
    this.decisions.push({ kind: 'assign', task: placed, nodeId: node.id });
  }
}

/** Returns the best candidate of the label value that has the fewest tasks of the service. */
function bestOf(
  candidates: readonly Candidate[],
  nodes: readonly NodeInfo[],
  [subject, ...rest]: readonly Subject[],
  group: Group,
): Candidate | undefined {
  const before = BEFORE[group.rules?.order ?? 'spread'];
  const compare = (a: Candidate, b: Candidate) => (before(a, b) ? -1 : 1);
  if (subject === undefined) return candidates.toSorted(compare)[0];
  const byValue = Map.groupBy(candidates, ({ node }) => subjectValue(subject, node));
  const branches = [...byValue].flatMap(([value, members]) => {
    const inside = nodes.filter(({ node }) => subjectValue(subject, node) === value);
    let tasks = 0;
    for (const { node, usage } of inside) {
      tasks += usage.tasksOfService.get(group.serviceId) ?? 0;
      tasks -= group.relievedNodeIds?.filter((id) => id === node.id).length ?? 0;
    }
    const best = bestOf(members, inside, rest, group);
    return best === undefined ? [] : [{ best, tasks }];
  });
  return branches.sort(
    (a, b) =>
      Number(a.best.failing) - Number(b.best.failing) ||
      (group.isElastic ? Number(a.best.lacksRoom) - Number(b.best.lacksRoom) : 0) ||
      a.tasks - b.tasks ||
      compare(a.best, b.best),
  )[0]?.best;
}

function refusalOf(nodes: readonly NodeInfo[], filters: readonly Filter[]) {
  const failures = nodes.flatMap((seen) => {
    const filter = filters.find((candidate) => !candidate.passes(seen));
    return filter === undefined ? [] : [{ filter, detail: reasonText(filter.detail(seen)) }];
  });
  const reasons = [...Map.groupBy(failures, ({ filter }) => filter)]
    .sort(
      ([a, ofA], [b, ofB]) => ofB.length - ofA.length || filters.indexOf(a) - filters.indexOf(b),
    )
    .map(([filter, { length }]) => reasonText(filter.explain(length)));
  const lines = [...Map.groupBy(failures, ({ detail }) => detail)]
    .sort(([a, ofA], [b, ofB]) => ofB.length - ofA.length || (a < b ? -1 : 1))
    .slice(0, 4)
    .map(([detail, { length }]) => `${length === 1 ? '1 node' : `${length} nodes`}: ${detail}`);
  const err = `no suitable node${reasons.length === 0 ? '' : ` (${reasons.join('; ')})`}`;
  return {
    reason: other(err),
    err,
    message: `pending task scheduling${lines.length === 0 ? '' : `: ${lines.join('; ')}`}`,
  };
}
