// Aims requests and faults at the moments in which a rule has to hold. Uniformly random ones almost never meet them,
// because a permission is in flight for milliseconds.
import type { Change } from '../../../manager/store/types.ts';
import { MovePhase, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isOpen } from '../../../shared/maintenance/plan.ts';
import type { Nemesis } from './nemesis.ts';
import type { Operation, Operator } from './operator.ts';
import { isInPhase, isLive, isReady, isUp, locationsOf, membersOf } from './oracle/facts.ts';
import { hasData, stopsOf } from './oracle/stops.ts';
import type { Observer, Write } from './world/environment.ts';
import type { World } from './world/world.ts';

/** The tasks are about to stop for a reboot or a move (`imminent`), have a new replacement, or do not serve. */
type Cue = Readonly<{ kind: 'imminent' | 'replaced' | 'absent'; tasks: readonly Task[] }>;

export const STOPS: readonly Operation[] = ['move', 'drain', 'reboot', 'restart', 'retire node'];
/** These stops get their permission from another loop than the one that stops the task. */
export const DEFERRED_STOPS: readonly Operation[] = ['move', 'move', 'drain', 'reboot', 'reboot'];
const HOLD_MS = 3_000;
const STALL_MS = 2_000;

/** Whenever a replica is about to stop or has failed, tries to stop another replica of the same budget. */
export class Ambush implements Observer {
  readonly #world: World;
  readonly #operator: Operator;
  readonly #nemesis: Nemesis;
  /** Each function lets one first pass begin. */
  readonly #held = new Set<() => void>();
  /** The kinds of cues that still get a reaction. It is undefined while the ambush is off. */
  #armed: Set<Cue['kind']> | undefined;
  #stalledUntilMs = 0;

  constructor(world: World, operator: Operator, nemesis: Nemesis) {
    this.#world = world;
    this.#operator = operator;
    this.#nemesis = nemesis;
  }

  /** Reacts to the next cue of each kind. Further reactions would spoil the situation that the first has created. */
  arm(): void {
    this.#armed = new Set(['imminent', 'replaced', 'absent']);
  }

  disarm(): void {
    this.#armed = undefined;
  }

  /** Delays a move, so that it asks for its permission while another one is in flight or a node has just left. */
  holdFirstPass(): Promise<void> | undefined {
    const { clock, random, nowMs } = this.#world;
    if (this.#armed === undefined || nowMs < this.#stalledUntilMs) return undefined;
    return new Promise((resolve) => {
      const release = () => {
        this.#held.delete(release);
        resolve();
      };
      this.#held.add(release);
      clock.after(random.between(HOLD_MS / 2, HOLD_MS), release);
    });
  }

  /** Keeps some permissions in flight while other loops decide. The orchestrator then acts on them late. */
  latencyOf(write: Write): number | undefined {
    const { random, store } = this.#world;
    if (this.#armed === undefined || stopsOf(store, write).length === 0) return undefined;
    const isDeferred = write.author !== 'orchestrator';
    if (!random.chance(isDeferred ? 0.9 : 0.15)) return undefined;
    const latencyMs = random.between(900, 1_500);
    if (isDeferred && random.chance(0.9)) this.#stall(latencyMs);
    return latencyMs;
  }

  /** Reports whether a write fails because its loop is stalled. */
  rejects({ author }: Write): boolean {
    return author === 'orchestrator' && this.#world.nowMs < this.#stalledUntilMs;
  }

  committed({ changes }: Readonly<{ changes: readonly Change[] }>): void {
    if (!this.#armed?.size) return;
    for (const change of changes) {
      const cue = cueOf(this.#world, change);
      if (cue === undefined || !this.#armed.has(cue.kind) || this.#peersOf(cue).length === 0)
        continue;
      this.#armed.delete(cue.kind);
      this.#world.clock.after(0, () => this.#strike(cue));
    }
  }

  #strike(cue: Cue): void {
    const { random, term } = this.#world;
    const peers = this.#peersOf(cue);
    if (this.#armed === undefined || peers.length === 0) return;
    // A fault of the leader's host would end the decisions that it is meant to disturb.
    const followers = peers.filter(({ nodeId }) => nodeId !== term?.leader.id);
    const peer = random.pick(followers.length > 0 ? followers : peers);
    if (cue.kind === 'absent') {
      if (random.chance(0.5)) this.#operator.start(random.pick(STOPS), peer);
    } else if (cue.kind === 'replaced' || random.chance(0.12)) {
      this.#nemesis.inject('container crash', peer);
    } else if (random.chance(0.3)) {
      this.#stall(0);
      this.#nemesis.inject('goodbye', peer);
    } else {
      // Only one plan can be open, so a reboot competes with the move of a volume.
      const isRebooting = isOpen(this.#operator.client.plan);
      this.#operator.start(isRebooting ? 'move' : random.pick(DEFERRED_STOPS), peer);
    }
  }

  #stall(afterMs: number): void {
    for (const release of [...this.#held]) release();
    const { journal, nowMs } = this.#world;
    journal.note('fault', 'the writes of the orchestrator fail');
    this.#stalledUntilMs = nowMs + afterMs + STALL_MS;
  }

  /** Returns the ready replicas on other nodes that share a budget with one of the tasks, preferably those with data. */
  #peersOf({ tasks }: Cue): Task[] {
    const { store } = this.#world;
    const peers = tasks.flatMap(({ serviceId, nodeId }) =>
      membersOf(store, serviceId)
        .flatMap(({ id }) => [...store.tasksOfService(id)])
        .filter((other) => other.nodeId !== nodeId && isReady(store, other)),
    );
    return peers.some(hasData) ? peers.filter(hasData) : peers;
  }
}

function cueOf({ store }: World, { table, action, object, previous }: Change): Cue | undefined {
  const on = (nodeId: string) => [...store.tasksOfNode(nodeId)].filter(isLive);
  if (action === 'remove') return undefined;
  if (table === 'node') {
    if (isInPhase(object, 'moving') && !isInPhase(previous, 'moving'))
      return { kind: 'imminent', tasks: on(object.id) };
    if (previous && isUp(object) !== isUp(previous))
      return { kind: 'absent', tasks: on(object.id) };
  }
  if (table === 'location' && object.move?.phase === MovePhase.COPYING) {
    if (previous?.move?.phase === MovePhase.COPYING) return undefined;
    const uses = (task: Task) => locationsOf(store, task).some(({ id }) => id === object.id);
    return { kind: 'imminent', tasks: on(object.nodeId).filter(uses) };
  }
  if (table !== 'task' || object.preStart !== undefined) return undefined;
  if (previous !== undefined)
    return isReady(store, previous) && !isReady(store, object) && hasData(object)
      ? { kind: 'absent', tasks: [object] }
      : undefined;
  if (object.desiredState > TaskState.RUNNING) return undefined;
  const replaced = [...store.tasksOfService(object.serviceId)].filter(
    (task) => task.slot === object.slot && task.slot > 0 && isReady(store, task),
  );
  return { kind: 'replaced', tasks: replaced };
}
