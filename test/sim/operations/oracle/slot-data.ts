// The oracle for the rule that a task starts with the data of its slot. It reads the disks, the acknowledged writes, the
// services' specs and what `shoal status` lists, and no record of volumes.
import type { ChangeBatch } from '../../../../manager/store/types.ts';
import {
  type Node,
  type ServiceSpec,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  PLACE_COPIES_LABEL,
  PLACE_GROUP_LABEL,
  PLACE_VOLUME_LABEL,
  STACK_MEANING_LABEL,
} from '../../../../shared/labels/names.ts';
import { meetsConstraints, parseConstraints } from '../../../../shared/model/service/constraint.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { isBindVolumeName } from '../../../../shared/model/volume/derived-volumes.ts';
import type { Machine } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import { storageNames } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import { isDrained, isUp } from './facts.ts';

/** A sequence of writes that began in an empty volume or host path. A copy has all of them if it has the last one. */
type History = {
  readonly name: string;
  readonly createdAtMs: number;
  lastWrite: number;
  /** The node of the last write. */
  nodeId: string;
  /** When the managers could know of the first write. */
  knownAtMs: number;
  /** True if tasks can continue without the history, for example with the policy `prefer`. A problem must then list it. */
  isReleased: boolean;
  /** True if `shoal volume use` has chosen another copy, and no later task has continued the history. */
  isGivenUp: boolean;
  /** True if a scale-down has removed a slot with the history, and has kept other replicas. */
  hasLostSlot?: true;
};

/** The node and the history that `shoal volume use` has chosen, and the tasks that existed then. */
type Choice = Readonly<{
  nodeId: string;
  history: History | undefined;
  taskIds: readonly string[];
}>;

/** What one slot has of one name. */
type Slot = {
  history?: History | undefined;
  /** The task that has started last. */
  taskId?: string;
  /** True if a task was assigned with `x-copies: per-node`, or with separate copies and `prefer`, since that start. */
  mayLeave?: boolean;
};

/** `addsCopy` is true if the task's node had no copy of a name, although its service should have only one. */
type Assignment = Readonly<{ atMs: number; addsCopy: ReadonlySet<string> }>;

/** The longest time between the decision of a loop and its commit. */
const COMMIT_MS = 1_500;

export class SlotData {
  readonly #world: World;
  readonly #histories = new Set<History>();
  readonly #historyOfWrite = new Map<number, History>();
  /** By service and slot, and then by name. */
  readonly #slots = new Map<string, Map<string, Slot>>();
  /** By task id. */
  readonly #assignments = new Map<string, Assignment>();
  /** The id of each task with each name that it has used. */
  readonly #started = new Set<string>();
  /** The node on which a slot number last used a name, under any name of its service. */
  readonly #lastNodes = new Map<string, string>();
  /** The ids of the tasks that have started with an anonymous volume. */
  readonly #unnamed = new Set<string>();
  /** The starts without data that `shoal status` has not listed yet. */
  readonly #unreported = new Map<History, string>();
  /** By name. */
  readonly #choices = new Map<string, Choice>();
  /** The node and the last write of each copy that `shoal volume use` has chosen. */
  readonly #chosenCopies = new Set<string>();
  /** The names that a global service has mounted. */
  readonly #ofGlobal = new Set<string>();
  /** The names of which a spec has asked for separate copies. */
  readonly #spread = new Set<string>();

  constructor(world: World) {
    this.#world = world;
    world.observers.push({ committed: (batch) => this.#read(batch) });
  }

  /** Checks the copy that a running task has of a volume or a host path. With `isWriting`, the task also writes to it. */
  use(host: Machine, task: Task, name: string, isWriting: boolean): void {
    const world = this.#world;
    const copy = host.disk.open(name);
    if (copy === undefined) return;
    const found = this.#historyOfWrite.get(copy.lastWrite);
    const isOutdated = found !== undefined && found.lastWrite !== copy.lastWrite;
    if (isOutdated && !this.#chosenCopies.delete(`${host.id} ${copy.lastWrite}`))
      world.fail('data', `${taskName(task)} uses an outdated copy of ${name}`);
    // A chosen copy starts another history, so that the later writes must still be stored.
    let history = isOutdated ? undefined : found;
    // A task can have continued the history on another node while the choice was stopping it.
    if (isOutdated && found === this.#choices.get(name)?.history) found.isGivenUp = true;
    const slot = this.#slotOf(task, name);
    if (!this.#started.has(`${task.id} ${name}`)) this.#start(task, name, history);
    if (isWriting || isOutdated) {
      const isFirst = history === undefined;
      history ??= this.#newHistory(host, task, name);
      // The slot has failed over before this first write, while the task's host was cut off.
      const failedOverAtMs = this.#assignments.get(slot.taskId ?? '')?.atMs ?? Infinity;
      const wasCutOff = !host.isConnected || failedOverAtMs < host.changedAtMs;
      if (isFirst && wasCutOff && slot.taskId !== task.id) history.isReleased = true;
      world.lineage.append(copy);
      Object.assign(history, { lastWrite: copy.lastWrite, nodeId: host.id });
      this.#historyOfWrite.set(copy.lastWrite, history);
      world.journal.count('acknowledged uploads');
    }
    if (slot.taskId === task.id) slot.history = history;
    if (history && !this.#choices.get(name)?.taskIds.includes(task.id)) history.isGivenUp = false;
  }

  /** Checks the start of a task that has an anonymous volume in place of the one with this name. */
  startEmpty(task: Task, name: string): void {
    this.#unnamed.add(task.id);
    this.#start(task, name, undefined);
  }

  /** Returns the nodes that have a copy with the last write of a history. */
  holdersOf(name: string): string[] {
    return this.#world.members
      .filter(({ disk }) => this.#historyIn(disk.volumes.get(name)) !== undefined)
      .map(({ id }) => id);
  }

  /** `shoal volume use` has named the copy with which services continue. Without `nodeId`, they start empty. */
  choose(name: string, nodeId = ''): void {
    const { store, hosts } = this.#world;
    const copy = hosts.find(({ id }) => id === nodeId)?.disk.volumes.get(name);
    this.#chosenCopies.add(`${nodeId} ${copy?.lastWrite}`);
    const tasks = [...store.all('task')].filter((task) => storageNames(task).includes(name));
    const chosen = this.#historyOfWrite.get(copy?.lastWrite ?? 0);
    this.#choices.set(name, { nodeId, history: chosen, taskIds: tasks.map(({ id }) => id) });
    // The other replicas of a service with separate copies keep theirs.
    const kept = tasks
      .filter(({ slot, desiredState }) => slot > 1 && isWanted(desiredState))
      .filter(({ serviceId }) => hasSeparateCopies(store.get('service', serviceId)?.spec))
      .filter((task) => isUsable(store.get('node', task.nodeId)))
      .map((task) => this.#slotOf(task, name).history);
    for (const history of this.#historiesOf(name)) {
      this.#unreported.delete(history);
      history.isGivenUp = history !== chosen && !kept.includes(history);
      if (history === chosen) history.isReleased = false;
    }
    // A replica that follows the choice leaves its separate copies of other names.
    for (const other of new Set(tasks.flatMap(storageNames)))
      if (other !== name && this.#spread.has(other))
        for (const history of this.#historiesOf(other)) history.isReleased = true;
  }

  /** A prune has deleted a copy. It is documented to do so if no service mounts the volume, or the copy was given up. */
  forget(lastWrite: number, isMounted: boolean): void {
    const history = this.#historyIn({ lastWrite });
    if (history === undefined || (isMounted && !history.isGivenUp)) return;
    this.#histories.delete(history);
    this.#unreported.delete(history);
  }

  /** Checks that the last write of each history is still stored somewhere. */
  checkStored(): void {
    const stored = this.#world.hosts.flatMap(({ disk, isDestroyed }) =>
      isDestroyed ? [] : [...disk.volumes.values(), ...disk.setAside],
    );
    for (const { name, lastWrite, nodeId } of this.#histories)
      if (!stored.some((copy) => copy.lastWrite === lastWrite))
        this.#world.fail('data', `the acknowledged writes in ${name} on ${nodeId} are deleted`);
  }

  /** Waits until every task sees the writes that it should see, or a problem lists them. All hosts must be up. */
  async checkVisible(): Promise<void> {
    const world = this.#world;
    await world.reaches(() => this.#hidden().length === 0, 90_000, 1_000);
    for (const text of this.#hidden()) world.fail('data', `${text}, and no problem says so`);
  }

  #hidden(): string[] {
    const running = this.#world.members.flatMap(({ tasks }) => tasks.running);
    return [...this.#histories].flatMap((history) => {
      const { name, isGivenUp } = history;
      const users = running.filter((task) => this.#started.has(`${task.id} ${name}`));
      if (isGivenUp || users.length === 0 || this.#isReported(name)) return [];
      if (this.#wasWrittenAfterRemoval(history)) return [];
      const blind = users.filter(({ nodeId }) => !this.#isOn(nodeId, history));
      if (this.#spread.has(name))
        return (blind.length === users.length && this.#unreported.get(history)) || [];
      return blind.map((task) => `${taskName(task)} does not see the writes in ${name}`);
    });
  }

  #start(task: Task, name: string, history: History | undefined): void {
    const slot = this.#slotOf(task, name);
    this.#started.add(`${task.id} ${name}`);
    this.#checkStart(task, name, slot, history);
    Object.assign(slot, { taskId: task.id, mayLeave: false });
    this.#lastNodes.set(`${task.slot} ${name}`, task.nodeId);
  }

  #checkStart(task: Task, name: string, slot: Slot, history: History | undefined): void {
    const choice = this.#choices.get(name);
    const isChosen = choice?.nodeId === task.nodeId || (history && choice?.history === history);
    const isIgnored = task.serviceLabels[PLACE_VOLUME_LABEL] === 'ignore';
    if (isChosen || isIgnored || choice?.taskIds.includes(task.id)) return;
    const all = this.#historiesOf(name).filter(({ isGivenUp }) => !isGivenUp);
    const own = all.filter((one) => one === slot.history);
    const hasOwnCopy = slot.taskId !== undefined && this.#spread.has(name);
    const expected =
      own.length > 0 || history || hasOwnCopy ? own : this.#expectedByNewSlot(task, name, all);
    const text = `${taskName(task)} lacks acknowledged writes in ${name}`;
    for (const missed of expected.filter((one) => one !== history)) {
      // The manual lets a scale-down leave one of several copies behind, and a problem already lists this one.
      if (
        missed.hasLostSlot &&
        this.#spread.has(name) &&
        own.length === 0 &&
        this.#isReported(name)
      )
        continue;
      // The first write to a host path can follow the assignment that leaves it.
      if (name.startsWith('/') && task.serviceLabels[PLACE_VOLUME_LABEL] === 'prefer')
        missed.isReleased = true;
      if (!missed.isReleased && !slot.mayLeave && !this.#wasUnknown(missed, task))
        this.#world.fail('data', `${text}, which are on ${this.#nodesOf(missed)}`);
      else if (slot.mayLeave && all.length === 1 && this.#wasLeftByDrain(missed))
        this.#world.fail('data', `${text}, because a drain has left the only copy`);
      // The slot's later tasks continue with the copy that this one gets.
      if (this.#wasUnknown(missed, task)) missed.isReleased = true;
      this.#world.journal.count('permitted starts without data');
      if (!this.#isReported(name)) this.#unreported.set(missed, text);
    }
  }

  /** Returns the histories of which a slot without data should have received one, instead of an empty copy. */
  #expectedByNewSlot(task: Task, name: string, all: readonly History[]): readonly History[] {
    if (!this.#spread.has(name)) return all;
    // None of a global service's copies is the volume's data, and neither is one that a replica starts after the assignment.
    if (this.#ofGlobal.has(name)) return [];
    const { atMs = 0, addsCopy } = this.#assignments.get(task.id) ?? {};
    if (addsCopy?.has(name)) return all.filter(({ createdAtMs }) => createdAtMs <= atMs);
    // A renamed service keeps the separate copies of its slots, also the empty ones.
    if (this.#lastNodes.get(`${task.slot} ${name}`) === task.nodeId) return [];
    const hasOtherReplicas = [...this.#world.store.tasksOfService(task.serviceId)].some(
      (one) => one.slot !== task.slot && isWanted(one.desiredState),
    );
    // The data of another slot is checked when that slot's next task starts.
    const isOfSlot = (one: History) =>
      [...this.#slots.values()].some((slots) => slots.get(name)?.history === one);
    // A new service shares the copy that a replica of another one uses, even if an unused copy has data.
    const joinsReplica = [...this.#world.store.tasksOfNode(task.nodeId)].some(
      (one) =>
        one.serviceId !== task.serviceId &&
        isWanted(one.desiredState) &&
        storageNames(one).includes(name),
    );
    return hasOtherReplicas || joinsReplica ? [] : all.filter((one) => !isOfSlot(one));
  }

  /**
   * Reports whether a task was assigned before the report of a first write had arrived. That excuses only the loss of a node,
   * the replicas of a bind, which have separate copies until then, and a service whose volumes have had no name so far.
   */
  #wasUnknown({ name, nodeId, createdAtMs, knownAtMs }: History, { id }: Task): boolean {
    const { isConnected, changedAtMs } = this.#world.host(nodeId);
    const isExcused =
      isBindVolumeName(name) || this.#unnamed.has(id) || !isConnected || changedAtMs >= createdAtMs;
    return isExcused && (this.#assignments.get(id)?.atMs ?? 0) <= knownAtMs + COMMIT_MS;
  }

  /** Reports whether the first write came after the last contact with a node that was then removed, so that no report can arrive. */
  #wasWrittenAfterRemoval({ nodeId, createdAtMs, knownAtMs }: History): boolean {
    const world = this.#world;
    const isUnreported =
      knownAtMs === Number.POSITIVE_INFINITY && world.host(nodeId).changedAtMs <= createdAtMs;
    return isUnreported && world.store.get('node', nodeId) === undefined;
  }

  #wasLeftByDrain(history: History): boolean {
    const { store, hasFaults, members } = this.#world;
    const { name } = history;
    const holders = members.filter(({ disk }) => disk.volumes.get(name)?.movedTo === '');
    // The managers cannot know that the other copies are empty, and a host path never moves.
    if (hasFaults || holders.length > 2 || name.startsWith('/')) return false;
    return this.#nodesOf(history).some((id) => {
      const node = store.get('node', id);
      return isDrained(node) && !node?.spec?.keepVolumes && !this.#world.host(id).hasFailed;
    });
  }

  #newHistory({ id: nodeId, disk }: Machine, task: Task, name: string): History {
    const createdAtMs = this.#world.nowMs;
    const knownAtMs = disk.isChecked(name) ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
    // Tasks that write their first files to a bind or to anonymous volumes at once can be joined before their nodes have reported that.
    const rivals =
      isBindVolumeName(name) || this.#unnamed.has(task.id) ? this.#historiesOf(name) : [];
    for (const rival of rivals) rival.isReleased = true;
    const flags = { isReleased: rivals.length > 0, isGivenUp: false };
    const history = { name, createdAtMs, lastWrite: 0, nodeId, knownAtMs, ...flags };
    this.#histories.add(history);
    return history;
  }

  #historiesOf(name: string): History[] {
    return [...this.#histories].filter((one) => one.name === name);
  }

  /** Returns the history whose last write a copy has. */
  #historyIn(copy: Readonly<{ lastWrite: number }> | undefined): History | undefined {
    const history = this.#historyOfWrite.get(copy?.lastWrite ?? 0);
    return history?.lastWrite === copy?.lastWrite ? history : undefined;
  }

  #isOn(nodeId: string, history: History): boolean {
    const copy = this.#world.host(nodeId).disk.volumes.get(history.name);
    return copy?.movedTo === '' && copy.lastWrite === history.lastWrite;
  }

  #nodesOf(history: History): string[] {
    return this.#world.hosts.map(({ id }) => id).filter((id) => this.#isOn(id, history));
  }

  #slotOf(task: Task, name: string): Slot {
    const slots = this.#slots.get(slotKey(task)) ?? new Map<string, Slot>();
    const slot = slots.get(name) ?? {};
    this.#slots.set(slotKey(task), slots.set(name, slot));
    return slot;
  }

  /** Reports whether a service that mounts a name has a problem that names a copy which tasks do not see. */
  #isReported(name: string): boolean {
    const { store } = this.#world;
    return [...store.all('alert')].some(
      ({ kind, subjectId }) =>
        (kind === 'data-left-behind' || (kind === 'copies-separate' && isBindVolumeName(name))) &&
        [...store.tasksOfService(subjectId)].some((task) => storageNames(task).includes(name)),
    );
  }

  /** Notes which of its data the explicit choices let a task leave. */
  #assign(task: Task): void {
    const { store, nowMs } = this.#world;
    const spec = store.get('service', task.serviceId)?.spec;
    const has = (label: string, value: string) =>
      [spec?.labels, task.serviceLabels].some((labels) => labels?.[label] === value);
    const { disk } = this.#world.host(task.nodeId);
    const addsCopy = new Set<string>();
    for (const name of storageNames(task)) {
      const isChosen =
        has(PLACE_COPIES_LABEL, 'per-node') ||
        (has(PLACE_VOLUME_LABEL, 'prefer') && hasSeparateCopies(spec));
      if (isChosen && !has(PLACE_VOLUME_LABEL, 'require')) this.#slotOf(task, name).mayLeave = true;
      for (const history of this.#historiesOf(name)) {
        const isLost = this.#nodesOf(history).some((id) => !isUp(store.get('node', id)));
        // A host path does not move, so the policy also leaves it in a drain.
        const isLeft = isLost || name.startsWith('/');
        if (isLeft && has(PLACE_VOLUME_LABEL, 'prefer')) history.isReleased = true;
        // The client's plan refuses to group separate copies without `--allow-destructive`.
        const isJoined = has(PLACE_COPIES_LABEL, 'one') || PLACE_GROUP_LABEL in task.serviceLabels;
        if (this.#spread.has(name) && isJoined) history.isReleased = true;
      }
      const isKnown =
        disk.volumes.has(name) ||
        [...disk.staged.keys()].some((key) => key.startsWith(`${name}/`)) ||
        [...store.tasksOfNode(task.nodeId)].some(
          (other) => other.id !== task.id && storageNames(other).includes(name),
        );
      const isSeparate =
        hasSeparateCopies(spec) ||
        hasSeparateCopies(spec && { ...spec, labels: task.serviceLabels, task: task.spec });
      if (this.#cannotShare(task, name) || this.#isKeptApart(task, name)) this.#spread.add(name);
      else if (!isKnown && !isSeparate && !this.#isUnshared(task, name)) addsCopy.add(name);
    }
    this.#assignments.set(task.id, { atMs: nowMs, addsCopy });
  }

  /** Reports whether a task's service is new to a host path of which other services have separate copies. */
  #isUnshared({ serviceName }: Task, name: string): boolean {
    const own = [...this.#slots].filter(([key]) => key.startsWith(`${serviceName} `));
    return (
      name.startsWith('/') &&
      this.#spread.has(name) &&
      own.every(([, slots]) => !slots.get(name)?.history)
    );
  }

  /** Reports whether the copies of another name keep the replicas of a task's service on several nodes. */
  #isKeptApart(task: Task, name: string): boolean {
    const hasSeveral = (other: string) =>
      this.#spread.has(other) || (isBindVolumeName(other) && this.#historiesOf(other).length > 1);
    return (
      storageNames(task).some((other) => other !== name && hasSeveral(other)) &&
      [...this.#world.store.tasksOfService(task.serviceId)].some(
        ({ slot, nodeId }) => slot !== task.slot && nodeId !== task.nodeId,
      )
    );
  }

  /** Reports whether the constraints or the policy of a task keep it from the copy that another service uses. */
  #cannotShare({ serviceId, serviceLabels, spec }: Task, name: string): boolean {
    const { store } = this.#world;
    const constraints = parseConstraints(spec?.placement?.constraints ?? []);
    const isPreferred = serviceLabels[PLACE_VOLUME_LABEL] === 'prefer';
    if (constraints.length === 0 && !isPreferred) return false;
    // With this policy, a host path only attracts tasks.
    if (isPreferred && name.startsWith('/')) return true;
    if (isPreferred && PLACE_GROUP_LABEL in serviceLabels) return false;
    return [...store.all('task')].some((other) => {
      const node = store.get('node', other.nodeId);
      if (!node || other.serviceId === serviceId || !storageNames(other).includes(name))
        return false;
      return isPreferred || !meetsConstraints(constraints, node);
    });
  }

  #noteReport({ id, description }: Node): void {
    const { disk } = this.#world.host(id);
    for (const { name } of description?.written?.volumes ?? []) {
      const history = this.#historyOfWrite.get(disk.volumes.get(name)?.lastWrite ?? 0);
      if (history) history.knownAtMs = Math.min(history.knownAtMs, this.#world.nowMs);
    }
  }

  #read({ changes }: ChangeBatch): void {
    const { store } = this.#world;
    for (const { action, table, object, previous } of changes) {
      if (table === 'node') this.#noteReport(object);
      if (table === 'service' && hasSeparateCopies(object.spec))
        for (const { source, volume } of object.spec?.task?.container?.mounts ?? []) {
          const name = volume?.driverOptions.device ?? source;
          this.#spread.add(name);
          if (object.spec?.mode?.$case.startsWith('global')) this.#ofGlobal.add(name);
        }
      if (table === 'alert')
        for (const history of this.#unreported.keys())
          if (this.#isReported(history.name)) this.#unreported.delete(history);
      if (table !== 'task') continue;
      if (action !== 'remove' && object.nodeId !== '' && !previous?.nodeId) this.#assign(object);
      // A scale-down ends the slot. A task that has already stopped is deleted at once.
      const isLast = () =>
        [...store.tasksOfService(object.serviceId)].every(({ slot }) => slot !== object.slot);
      const isRemoved = object.desiredState === TaskState.REMOVE && !object.fallbackFor;
      if (isRemoved || (action === 'remove' && isLast())) this.#end(object);
    }
  }

  /** After a scale to zero, the first slot returns to its own copy even if that is empty. Its other data has to be found again. */
  #end(task: Task): void {
    const spec = this.#world.store.get('service', task.serviceId)?.spec;
    const returns = task.slot === 1 && spec !== undefined && replicasOf(spec) === 0;
    const slots = this.#slots.get(slotKey(task));
    for (const [name, { history }] of slots ?? []) {
      if (history && replicasOf(spec)) history.hasLostSlot = true;
      if (history || !returns) slots?.delete(name);
    }
  }
}

/** Reports whether the manual gives the replicas of a service a copy on each node. */
export function hasSeparateCopies(spec: ServiceSpec | undefined): boolean {
  if (spec === undefined) return false;
  const { labels, task, mode, autoscale } = spec;
  if (mode?.$case.startsWith('global') || labels[PLACE_VOLUME_LABEL] === 'ignore') return true;
  if (PLACE_COPIES_LABEL in labels) return labels[PLACE_COPIES_LABEL] === 'per-node';
  const hasSeveral =
    (replicasOf(spec) ?? 1) > 1 || autoscale !== undefined || 'autoscale.max' in labels;
  return hasSeveral && (!(STACK_MEANING_LABEL in labels) || !!task?.placement?.maxReplicasPerNode);
}

const isUsable = (node: Node | undefined) => isUp(node) && !isDrained(node);
const slotKey = ({ serviceName, slot, nodeId }: Task) => `${serviceName} ${slot || nodeId}`;
