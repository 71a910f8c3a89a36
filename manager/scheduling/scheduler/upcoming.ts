// A release applies its services one at a time, so the scheduler never sees all of their tasks in one queue.
import {
  type Release,
  type ReleaseService,
  Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { runningReleases } from '../../model/services/releases.ts';
import type { ReadView } from '../../store/types.ts';
import { nextTask } from '../orchestrator/next-task.ts';
import { groupOf } from './group.ts';
import type { Mirror } from './mirror.ts';
import { compareDifficulty, type Difficulty, difficultyOf, ONE_NODE } from './order.ts';
import type { Decision, Group, Planner } from './plan.ts';
import { claimOf } from './usage.ts';

/** Maximum number of upcoming tasks that are placed before one group. */
const MAX_TASKS = 100;

type Upcoming = Readonly<{ group: Group; difficulty: Difficulty }>;

/**
 * Leaves capacity for the tasks that the releases in progress are about to create, as if those were already queued.
 * An upcoming task only influences the choice of a node, and never keeps a real task pending. An instance is valid for one round.
 */
export class UpcomingTasks {
  readonly #view: ReadView;
  readonly #mirror: Mirror;
  readonly #planner: Planner;
  readonly #releases: ReadonlyMap<string, Release>;
  /** By stack, in the order of placement. */
  readonly #upcoming = new Map<string, Upcoming[]>();

  constructor(view: ReadView, mirror: Mirror, planner: Planner) {
    this.#view = view;
    this.#mirror = mirror;
    this.#planner = planner;
    this.#releases = new Map(runningReleases(view).map((release) => [release.stack, release]));
  }

  /** Calls `place` while the upcoming tasks that are harder to place occupy their nodes, and again for the tasks that then wait. */
  place(group: Group, place: (group: Group) => Decision[]): Decision[] {
    const held = this.#harderThan(group)
      .flatMap((upcoming) => this.#planner.place(upcoming))
      .filter((decision) => decision.kind === 'assign');
    const decisions = place(group);
    for (const { task, nodeId } of held) this.#planner.release({ ...task, nodeId });
    const tasks = decisions.flatMap(({ kind, task }) => (kind === 'wait' ? task : []));
    if (held.length === 0 || tasks.length === 0) return decisions;
    return [
      ...decisions.filter(({ kind }) => kind === 'assign'),
      ...place({ ...group, tasks }).map((one) => (one.kind === 'wait' ? { ...one, group } : one)),
    ];
  }

  #harderThan(group: Group): Group[] {
    const [first] = group.tasks;
    const release = this.#releases.get(first?.serviceLabels[STACK_LABEL] ?? '');
    if (first === undefined || release === undefined || followsData(group, this.#mirror)) return [];
    const own = difficultyOf(first, this.#mirror.sizes);
    const harder: Group[] = [];
    let left = MAX_TASKS;
    for (const { group: upcoming, difficulty } of this.#of(release)) {
      if (left <= 0 || compareDifficulty(difficulty, own) >= 0) break;
      harder.push({ ...upcoming, tasks: upcoming.tasks.slice(0, left) });
      left -= upcoming.tasks.length;
    }
    return harder;
  }

  #of(release: Release): Upcoming[] {
    const upcoming =
      this.#upcoming.get(release.stack) ??
      release.services
        .flatMap((entry) => upcomingOf(this.#view, this.#mirror, entry))
        .sort((a, b) => compareDifficulty(a.difficulty, b.difficulty));
    this.#upcoming.set(release.stack, upcoming);
    return upcoming;
  }
}

/** Reports whether a task of the group has a node or data. An upcoming task must not separate it from either. */
function followsData({ tasks, local, copyNodeOf }: Group, { sizes }: Mirror): boolean {
  const hasCopies = Boolean(
    local?.set.locations.length || tasks.some((task) => copyNodeOf?.(task)),
  );
  return hasCopies || tasks.some((task) => difficultyOf(task, sizes).constraint === ONE_NODE);
}

/** Returns the tasks of a release's service that reserve something, and are neither queued nor placed yet. */
function upcomingOf(view: ReadView, mirror: Mirror, entry: ReleaseService): Upcoming[] {
  const isChanged = entry.action === 'create' || entry.action === 'update';
  const spec = isChanged ? view.get('releaseSpec', entry.specId)?.service : undefined;
  if (spec === undefined) return [];
  // With the id of the real service, an upcoming task would satisfy the affinities of real tasks.
  const id = `upcoming/${entry.name}`;
  const service = { ...Service.create({ id }), spec };
  const next = { ...nextTask(view, service, 0, () => id), ports: spec.endpoint?.ports ?? [] };
  const { nanoCpus, memoryBytes, generic, hostPorts } = claimOf(next);
  if (nanoCpus + memoryBytes + generic.length + hostPorts.length === 0) return [];
  const present = [...view.tasksOfService(entry.serviceId)].filter((task) => isLike(task, next));
  const upcoming = (tasks: readonly [Task, ...Task[]]): Upcoming => {
    const whole = groupOf(view, mirror, tasks, service);
    const { local } = whole;
    const volumeNodeId = local?.home.kind === 'node' ? local.home.nodeId : undefined;
    return {
      // The planner would keep the choice of a cluster volume or of a stack's node until the round ends.
      group: { ...whole, storage: undefined, stackData: undefined },
      difficulty: difficultyOf({ ...tasks[0], volumeNodeId }, mirror.sizes),
    };
  };
  if (spec.mode?.$case === 'global') {
    const served = new Set(present.map(({ nodeId }) => nodeId));
    const nodes = Iterator.from(mirror.nodes()).filter((node) => !served.has(node.id));
    return Array.from(nodes.take(MAX_TASKS), (node) => upcoming([{ ...next, nodeId: node.id }]));
  }
  const count = (replicasOf(spec) ?? Number(entry.runsOnce)) - present.length;
  const [first, ...others] = Array.from({ length: Math.min(count, MAX_TASKS) }, (_, index) => ({
    ...next,
    id: `${id}/${index}`,
    slot: present.length + index + 1,
  }));
  return first === undefined ? [] : [upcoming([first, ...others])];
}

/** Reports whether the scheduler already accounts for a task with the needs of `next`. */
function isLike(task: Task, { spec }: Task): boolean {
  return (
    isWanted(task.desiredState) &&
    !isPreStart(task) &&
    (task.status?.state ?? TaskState.NEW) >= TaskState.PENDING &&
    sameValue(task.spec?.placement?.constraints ?? [], spec?.placement?.constraints ?? []) &&
    sameValue(task.spec?.resources?.reservations, spec?.resources?.reservations)
  );
}
