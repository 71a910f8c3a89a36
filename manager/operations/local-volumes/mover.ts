import { Limiter } from '../../../shared/async/limiter.ts';
import { isOutOfSequence, retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  CopyStart,
  type LocationMove,
  MovePhase,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { problemFields } from '../../../shared/reasons/write.ts';
import { blockingNode, supports } from '../../../shared/version-gates/support.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { needOf } from '../../model/volumes/locations/need.ts';
import { placedLocations } from '../../model/volumes/locations/placed.ts';
import { locationActions, movedTo } from '../../model/volumes/locations/records.ts';
import {
  isActive,
  setOfLocation,
  type VolumeSet,
} from '../../model/volumes/locations/volume-set.ts';
import { grantMove, servingImages } from '../../safety/volume-move.ts';
import type { VolumeCopier } from './copier.ts';
import { chooseDestination, evaluateNodes, type Sized } from './destination.ts';
import { begun, dropped, hasData, isStillInUse, nextStep, type Step } from './step.ts';

/** `again` continues immediately, `later` after a backoff, and `done` at the next request. */
export type Outcome = 'again' | 'later' | 'done';
export type MoverDeps = LeaderDeps & Readonly<{ copier: VolumeCopier }>;

/** How often a step checks that its move still exists, and that the tasks have stopped or started. */
const POLL_MS = 50;
const CHECK_MS = 500;
const PROGRESS_MS = 2_000;
/** A task has to stay unschedulable for this long before its data moves, because capacity often becomes free. */
const SETTLE_MS = 10_000;
const CONCURRENT_COPIES = 4;
/** Grace periods are at most an hour. */
const STOP_TIMEOUT_MS = 3_900_000;
/** A node measures a volume before it responds, which takes a while if the volume has many files. */
const RESPONSE_MS = 300_000;
const WRITE_ATTEMPTS = 10;

/**
 * Performs the steps of moves. The source stays current until one transaction names the new copies, and that transaction
 * requires that no task has been able to start since before the final pass began. Each attempt has its own copy id.
 */
export class Mover {
  readonly #deps: MoverDeps;
  readonly #copies = new Limiter(CONCURRENT_COPIES);
  /** Destinations are chosen one at a time, so that each choice counts the earlier ones. */
  readonly #choices = new Limiter(1);

  constructor(deps: MoverDeps) {
    this.#deps = deps;
  }

  /** Performs the next step for the set of a record. Throws if a write to the store fails. */
  async step(id: string, signal: AbortSignal): Promise<Outcome> {
    const set = this.#setOf(id);
    if (set === undefined) return 'done';
    const step = nextStep(this.#deps.store, set);
    switch (step.kind) {
      case 'idle':
        return 'done';
      case 'drop':
        await this.#write(dropped(set, 'the source node was removed'), signal);
        return 'again';
      case 'end':
        return await this.#end(id, signal);
      case 'consider':
        return await this.#consider(id, signal);
      case 'begin':
        await this.#begin(set, step.problem, signal);
        return step.problem === '' ? 'again' : 'later';
      case 'wait':
        await this.#report(set, step.problem, signal);
        return 'done';
      default:
        return await this.#advance(id, step, signal);
    }
  }

  /**
   * Ends a move that is no longer needed, once its sources have responded. A pass fails long before a lost source is marked
   * as down, and only the move keeps the policy `prefer` from starting the tasks without their data.
   */
  async #end(id: string, signal: AbortSignal): Promise<Outcome> {
    const set = this.#setOf(id);
    if (set === undefined) return 'done';
    // The tasks must be able to restart on the source in the meantime.
    if (set.locations.some(({ move }) => move && move.phase !== MovePhase.WAITING)) {
      await this.#begin(set, '', signal);
      return 'again';
    }
    await this.#reachSources(set, signal);
    await this.#write(dropped(set, ''), signal);
    return 'again';
  }

  /** Throws unless the nodes that have the data of a set respond. */
  async #reachSources(set: VolumeSet, signal: AbortSignal): Promise<void> {
    const { store, copier, clock } = this.#deps;
    const expiry = new AbortController();
    const timer = clock.after(RESPONSE_MS, () => expiry.abort(new Error('no response')));
    try {
      for (const { nodeId, volume } of placedLocations(set)) {
        if (supports(store.get('node', nodeId)?.description?.features, 'volume-copies'))
          await copier.inspect(nodeId, volume, AbortSignal.any([signal, expiry.signal]));
      }
    } finally {
      timer.cancel();
    }
  }

  async #consider(id: string, signal: AbortSignal): Promise<Outcome> {
    const stuckSet = () => {
      const set = this.#setOf(id);
      return set && nextStep(this.#deps.store, set).kind === 'consider' ? set : undefined;
    };
    await this.#until(() => stuckSet() === undefined, CHECK_MS, SETTLE_MS, signal);
    const set = stuckSet();
    if (set === undefined) return 'again';
    if (this.#fitsAtHome(set)) return 'later';
    await this.#begin(set, '', signal);
    return 'again';
  }

  async #advance(
    id: string,
    { kind, move }: Extract<Step, { move: LocationMove }>,
    outer: AbortSignal,
  ): Promise<Outcome> {
    const ended = new AbortController();
    const signal = AbortSignal.any([outer, ended.signal]);
    const current = () => this.#current(id, move.id);
    const watching = this.#until(() => current() === undefined, CHECK_MS, Infinity, signal).then(
      () => ended.abort(new Error('the move has changed')),
      () => undefined, // The step has ended.
    );
    const attempt: Attempt = { id, moveId: move.id, signal, outer };
    try {
      if (kind === 'choose') await this.#choices.run(() => this.#choose(attempt), signal);
      else if (kind === 'copy') await this.#copyAndStop(attempt);
      else await this.#finish(attempt);
      return 'again';
    } catch (error) {
      outer.throwIfAborted();
      const now = current();
      if (now === undefined) return 'again';
      // After a failed write, the store shows which phase the move is in.
      if (error instanceof RetryError) throw error.cause;
      const problem = messageOf(error);
      if (kind === 'choose' && !move.isRequested) await this.#report(now.set, problem, outer);
      else await this.#begin(now.set, problem, outer);
      this.#deps.log.warn('failed to move a volume', { volume: id, error: problem });
      return 'later';
    } finally {
      ended.abort(new Error('the step has ended'));
      await watching;
    }
  }

  async #choose(attempt: Attempt): Promise<void> {
    const { store, clock } = this.#deps;
    const { set, move } = this.#required(attempt);
    const need = needOf(store, set) ?? 'drain';
    if (need === 'capacity' && this.#fitsAtHome(set)) {
      await this.#reachSources(set, attempt.signal);
      await this.#change(attempt, (now) => ({ locations: dropped(now, '') }));
      return;
    }
    const volumes = await this.#measure(set, attempt.signal);
    const candidates = evaluateNodes(store, set, clock.now()).filter(({ node }) =>
      move.isRequested
        ? node.id === move.toNodeId
        : set.locations.some(({ nodeId }) => nodeId !== node.id),
    );
    // A volume that other containers use cannot move, but the rest of the set can join it.
    const verdicts = candidates.filter(({ node }) => !usageObstacle(volumes, node.id));
    const obstacle = usageObstacle(volumes, '');
    if (obstacle && !verdicts.some(({ refusal }) => !refusal)) throw new Error(obstacle);
    const wanted = { set, volumes, need };
    const toNodeId = await chooseDestination(this.#deps, wanted, verdicts, attempt.signal);
    await this.#changeMove(attempt, ({ id }) => ({
      phase: MovePhase.COPYING,
      toNodeId,
      ...problemFields(undefined),
      sizeBytes: volumes.find(({ location }) => location.id === id)?.bytes ?? 0,
    }));
  }

  /** Runs one pass beside the tasks, and then lets them stop. If they cannot stop yet, the next step runs another pass. */
  async #copyAndStop(attempt: Attempt): Promise<void> {
    const { signal } = attempt;
    const fetched = await this.#fetchImages(attempt);
    const { set, move } = this.#required(attempt);
    for (const location of leaving(set, move)) {
      const facts = await this.#deps.copier.inspect(location.nodeId, location.volume, signal);
      if (!hasData(location, facts)) continue;
      await this.#copies.run(() => this.#copy(attempt, location, false), signal);
    }
    await this.#checkBeforeStop(attempt);
    const { store, liveness } = this.#deps;
    await this.#change(attempt, (now) => {
      const { actions } = grantMove(store, now, liveness);
      const hasImages = servingImages(store, now).every(({ image }) => fetched.has(image));
      if (actions === undefined || !hasImages) return { locations: [] };
      const stopping = { phase: MovePhase.STOPPING, copiedBytes: 0, ...problemFields(undefined) };
      return { locations: withMove(now, () => stopping), actions };
    });
    await this.#awaitPermission(attempt);
  }

  /** Has the destination fetch the images of the serving tasks, and returns their names. */
  async #fetchImages(attempt: Attempt): Promise<ReadonlySet<string>> {
    const { store, copier } = this.#deps;
    const { set, move } = this.#required(attempt);
    const images = servingImages(store, set);
    const isSupported =
      supports(store.get('node', move.toNodeId)?.description?.features, 'move-images') &&
      blockingNode(store.all('node'), 'move-images') === undefined;
    for (const { taskId, nodeId, image } of isSupported ? images : []) {
      if (nodeId === move.toNodeId) continue;
      await copier.fetchImage(move.toNodeId, taskId, attempt.signal).catch((cause: unknown) => {
        // A node can fetch only the image of a task that is still meant to run.
        const task = store.get('task', taskId);
        if (task === undefined || !isActive(task))
          throw new RetryError('a task has changed', { cause });
        const name = hostnameOf(store, move.toNodeId);
        throw new Error(`${name} cannot fetch the image ${image}: ${messageOf(cause)}`, { cause });
      });
    }
    return new Set(images.map(({ image }) => image));
  }

  /** Stores why the tasks cannot stop for as long as that is so. */
  async #awaitPermission(attempt: Attempt): Promise<void> {
    const { store, clock, liveness } = this.#deps;
    for (;;) {
      const { set, move } = this.#required(attempt);
      if (move.phase !== MovePhase.COPYING) return;
      const { refusal } = grantMove(store, set, liveness);
      const fields = problemFields(refusal);
      if (fields.problem !== move.problem) await this.#changeMove(attempt, () => fields);
      if (refusal === undefined) return;
      await sleep(clock, CHECK_MS, attempt.signal);
    }
  }

  /** Throws if stopping the tasks would only interrupt them. */
  async #checkBeforeStop(attempt: Attempt): Promise<void> {
    const { store, clock } = this.#deps;
    const volumes = await this.#measure(this.#required(attempt).set, attempt.signal);
    const { set, move } = this.#required(attempt);
    const obstacle = usageObstacle(volumes, move.toNodeId);
    if (obstacle !== undefined) throw new Error(obstacle);
    const { refusal } =
      evaluateNodes(store, set, clock.now()).find(({ node }) => node.id === move.toNodeId) ?? {};
    if (refusal !== undefined) throw new Error(`${hostnameOf(store, move.toNodeId)}: ${refusal}`);
  }

  async #finish(attempt: Attempt): Promise<void> {
    const { store, copier, log } = this.#deps;
    const { signal } = attempt;
    const isStopped = () => {
      const { set, move } = this.#required(attempt);
      return !isStillInUse(set, move);
    };
    if (!(await this.#until(isStopped, POLL_MS, STOP_TIMEOUT_MS, signal))) {
      throw new Error('its tasks did not stop');
    }
    const { set, move } = this.#required(attempt);
    const { toNodeId: nodeId, id: copyId } = move;
    const starts = new Map<string, CopyStart>();
    for (const location of leaving(set, move)) {
      const { volume } = location;
      // An earlier leader can have put the copy in place. No task has run since then.
      const isInPlace = async () =>
        (await copier.inspect(nodeId, volume, signal)).copyId === copyId;
      const isDone = await isInPlace();
      if (!isDone && !hasData(location, await copier.inspect(location.nodeId, volume, signal))) {
        starts.set(
          location.id,
          location.start === CopyStart.EMPTY ? CopyStart.EMPTY : CopyStart.REUSE,
        );
        continue;
      }
      if (!isDone) {
        await this.#copy(attempt, location, true);
        // A node rejects passes for a copy that is in place, so a late call of an earlier leader cannot change it.
        await copier.activate({ nodeId, volume, copyId }, signal);
        if (!(await isInPlace())) throw new Error(`the copy of volume ${volume} is incomplete`);
      }
      starts.set(location.id, CopyStart.KEEP);
    }
    await this.#change(attempt, (now) => ({
      locations: placedLocations(now).map((location) => {
        const start = starts.get(location.id);
        const { move: _, ...staying } = location;
        return start === undefined ? staying : movedTo(store, location, { nodeId, copyId, start });
      }),
    }));
    log.info('moved volumes', { volumes: [...starts.keys()].join(), node: nodeId });
  }

  /** Runs one pass, and stores its progress every few seconds. */
  async #copy(attempt: Attempt, location: VolumeLocation, isFinal: boolean): Promise<void> {
    const { copier, clock, log } = this.#deps;
    const { volume, nodeId: fromNodeId } = location;
    const { toNodeId, id: copyId } = this.#required(attempt).move;
    let reportedAtMs = clock.monotonicMs();
    let reporting: Promise<void> | undefined;
    const onProgress = (copiedBytes: number) => {
      if (reporting !== undefined || clock.monotonicMs() - reportedAtMs < PROGRESS_MS) return;
      reporting = this.#changeMove(attempt, ({ id }) => (id === location.id ? { copiedBytes } : {}))
        .catch((error) => log.debug('failed to store progress', { error: messageOf(error) }))
        .finally(() => {
          reportedAtMs = clock.monotonicMs();
          reporting = undefined;
        });
    };
    const pass = { volume, fromNodeId, toNodeId, copyId, isFinal };
    await copier.copy(pass, onProgress, attempt.signal).finally(() => reporting);
  }

  async #measure(set: VolumeSet, signal: AbortSignal): Promise<Measured[]> {
    const { store, copier } = this.#deps;
    const measured: Measured[] = [];
    for (const location of placedLocations(set)) {
      const facts = await copier.inspect(location.nodeId, location.volume, signal);
      const others = facts.runningContainers.filter(({ taskId }) => {
        const task = store.get('task', taskId);
        return !set.members.some(({ service }) => service.id === task?.serviceId);
      });
      const bytes = hasData(location, facts) ? facts.usedBytes : 0;
      measured.push({ location, bytes, otherUsers: others.map(({ name }) => name) });
    }
    return measured;
  }

  #fitsAtHome(set: VolumeSet): boolean {
    const { store, clock } = this.#deps;
    const home = placedLocations(set)[0]?.nodeId;
    const verdict = evaluateNodes(store, set, clock.now()).find(({ node }) => node.id === home);
    return verdict?.refusal === undefined;
  }

  #begin(set: VolumeSet, problem: string, signal: AbortSignal): Promise<void> {
    return this.#write(begun(set, newId(this.#deps.random), problem), signal);
  }

  #report({ locations }: VolumeSet, problem: string, signal: AbortSignal): Promise<void> {
    const changed = locations.flatMap(({ move, ...location }) =>
      move && move.problem !== problem ? [{ ...location, move: { ...move, problem } }] : [],
    );
    return this.#write(changed, signal);
  }

  #changeMove(
    attempt: Attempt,
    change: (location: VolumeLocation) => Partial<LocationMove>,
  ): Promise<void> {
    return this.#change(attempt, (set) => ({ locations: withMove(set, change) }));
  }

  /** Changes the records if they still belong to the attempt. The scheduler's writes can conflict with this one. */
  async #change(attempt: Attempt, change: (set: VolumeSet) => Changes): Promise<void> {
    const write = () => {
      const { locations, actions } = change(this.#required(attempt).set);
      return this.#write(locations, attempt.outer, actions).catch((cause: unknown) => {
        throw new RetryError('failed to store the state of a move', { cause });
      });
    };
    await retryConflicts(write, {
      attempts: WRITE_ATTEMPTS,
      isConflict: (error) => error instanceof RetryError && isOutOfSequence(error.cause),
    });
  }

  async #write(
    locations: readonly VolumeLocation[],
    signal: AbortSignal,
    actions: readonly StoreAction[] = [],
  ): Promise<void> {
    if (locations.length > 0)
      await this.#deps.writer.write([...locationActions(locations), ...actions], signal);
  }

  #setOf(id: string): VolumeSet | undefined {
    const location = this.#deps.store.get('location', id);
    return location && setOfLocation(this.#deps.store, location);
  }

  /** Returns the set and its move, unless the move has ended or has to start again. */
  #current(id: string, moveId: string): Current | undefined {
    const set = this.#setOf(id);
    const step = set && nextStep(this.#deps.store, set);
    const isSame = set && step && 'move' in step && step.move.id === moveId;
    return isSame ? { set, move: step.move } : undefined;
  }

  #required({ id, moveId }: Attempt): Current {
    const current = this.#current(id, moveId);
    if (current === undefined) throw new Error('the move has changed');
    return current;
  }

  /** Waits until `holds` returns true. Returns false after the timeout. */
  async #until(
    holds: () => boolean,
    pollMs: number,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { clock } = this.#deps;
    const endMs = clock.monotonicMs() + timeoutMs;
    while (!holds()) {
      if (clock.monotonicMs() >= endMs) return false;
      await sleep(clock, pollMs, signal);
    }
    return true;
  }
}

/** One try of a move. `signal` aborts when the move changes, and `outer` only when the leadership ends. */
type Attempt = Readonly<{ id: string; moveId: string; signal: AbortSignal; outer: AbortSignal }>;
type Current = Readonly<{ set: VolumeSet; move: LocationMove }>;

/** `otherUsers` are the running containers that use the volume, and that the move would not stop. */
type Measured = Sized & Readonly<{ otherUsers: readonly string[] }>;

/** Changed records, and other actions of their transaction. */
type Changes = Readonly<{ locations: readonly VolumeLocation[]; actions?: readonly StoreAction[] }>;

/** A failure that leaves the move as it is. The step is repeated after a pause. */
class RetryError extends Error {}

function withMove(
  { locations }: VolumeSet,
  change: (location: VolumeLocation) => Partial<LocationMove>,
): VolumeLocation[] {
  return locations.flatMap((one) =>
    one.move ? [{ ...one, move: { ...one.move, ...change(one) } }] : [],
  );
}

/** Returns why a volume cannot be copied to a node, if other containers use it. */
function usageObstacle(volumes: readonly Measured[], toNodeId: string): string | undefined {
  const used = volumes.find((one) => one.location.nodeId !== toNodeId && one.otherUsers.length > 0);
  return (
    used &&
    `other containers on ${used.location.nodeName} use it: stop them first: ${used.otherUsers.join(', ')}`
  );
}

/** Returns the records whose data is not on the destination yet. */
function leaving(set: VolumeSet, { toNodeId }: LocationMove): VolumeLocation[] {
  return placedLocations(set).filter(({ nodeId }) => nodeId !== toNodeId);
}
