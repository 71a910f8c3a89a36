import type { Limiter } from '../../../shared/async/limiter.ts';
import { messageOf } from '../../../shared/errors.ts';
import {
  CopyStart,
  type LocationMove,
  MovePhase,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import type { Reason } from '../../../shared/reasons/codes.ts';
import { problemFields } from '../../../shared/reasons/write.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { isOnlyOfReplicas, isSpare } from '../../model/volumes/locations/bindings.ts';
import { needOf } from '../../model/volumes/locations/need.ts';
import { placedLocations } from '../../model/volumes/locations/placed.ts';
import { CopyDraft, locationActions } from '../../model/volumes/locations/records.ts';
import {
  isActive,
  setOfLocation,
  type VolumeSet,
} from '../../model/volumes/locations/volume-set.ts';
import type { Grant } from '../../safety/grant.ts';
import { moveTransfer, type Transfer } from '../../safety/transfers.ts';
import { grantMove, servingImages } from '../../safety/volume-move.ts';
import type { VolumeCopier } from './copier.ts';
import { chooseDestination, evaluateNodes, joinedCopy, type Sized } from './destination.ts';
import { begun, dropped, hasData, nextStep, withProblem } from './step.ts';
import { type Attempt, type Driver, WriteError } from './transfer.ts';

export type MoverDeps = LeaderDeps & Readonly<{ copier: VolumeCopier }>;

/** Destinations are chosen one at a time, so that each choice counts the earlier ones. */
type Limits = Readonly<{ copies: Limiter; choices: Limiter }>;
type Current = Readonly<{ set: VolumeSet; move: LocationMove }>;
/** `otherUsers` are the running containers that use the volume, and that the move would not stop. */
type Measured = Sized & Readonly<{ otherUsers: readonly string[] }>;

/** A node measures a volume before it responds, which takes a while if the volume has many files. */
const RESPONSE_MS = 300_000;

/**
 * One step of the move of a record's set. The source stays current until one transaction names the new copies. A move that
 * fails begins again with another copy id.
 */
export class MoveDriver implements Driver {
  readonly patienceMs = Number.POSITIVE_INFINITY;
  readonly #deps: MoverDeps;
  readonly #id: string;
  readonly #limits: Limits;
  readonly #moveId: string | undefined;
  readonly #fetchedImages = new Set<string>();

  constructor(deps: MoverDeps, id: string, limits: Limits) {
    this.#deps = deps;
    this.#id = id;
    this.#limits = limits;
    this.#moveId = this.#find()?.move.id;
  }

  read(): Transfer | undefined {
    const current = this.#find();
    const location = current?.set.locations.find((one) => one.move);
    return (
      current && location && moveTransfer(this.#deps.store, location, current.move, current.set)
    );
  }

  async prepare(attempt: Attempt): Promise<boolean> {
    const { signal } = attempt;
    if (this.#current.move.phase === MovePhase.WAITING) {
      await this.#limits.choices.run(() => this.#choose(attempt), signal);
      return false;
    }
    await this.#fetchImages(signal);
    for (const location of leaving(this.#current)) {
      if (joinedCopy(this.#deps.store, location, this.#current.move.toNodeId)) continue;
      const facts = await this.#deps.copier.inspect(location.nodeId, location.volume, signal);
      if (!hasData(location, facts)) continue;
      await this.#limits.copies.run(() => this.#copy(attempt, location, false), signal);
    }
    await this.#checkBeforeStop(signal);
    return true;
  }

  grant(transfer: Transfer): Grant {
    const { store, liveness } = this.#deps;
    const { set } = this.#current;
    const grant = grantMove(store, set, transfer, liveness);
    if (grant.refusal !== undefined) return grant;
    if (servingImages(store, set).some(({ image }) => !this.#fetchedImages.has(image)))
      return { actions: [] };
    const stopping = { phase: MovePhase.STOPPING, copiedBytes: 0, ...problemFields(undefined) };
    return { actions: [...this.#changed(() => stopping), ...grant.actions] };
  }

  report(refusal: Reason | undefined): StoreAction[] {
    const fields = problemFields(refusal);
    return fields.problem === this.#current.move.problem ? [] : this.#changed(() => fields);
  }

  async finish(attempt: Attempt): Promise<void> {
    const { store, copier, log } = this.#deps;
    const { signal } = attempt;
    const { toNodeId: nodeId, id: copyId } = this.#current.move;
    const starts = new Map<string, CopyStart>();
    for (const location of leaving(this.#current)) {
      const { volume } = location;
      if (joinedCopy(store, location, nodeId)) {
        const { isPresent, isEmpty } = await copier.inspect(location.nodeId, volume, signal);
        if (isPresent && !isEmpty) throw new Error(`volume ${volume} is no longer empty`);
        continue;
      }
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
    await attempt.write(() => {
      const draft = new CopyDraft(store);
      for (const location of placedLocations(this.#current.set)) {
        const start = starts.get(location.id);
        const present = draft.on(location.volume, nodeId);
        // The destination has set aside the copy that a former replica had there.
        if (start !== undefined && present && isSpare(store, present)) draft.forget(present);
        if (start === undefined && present && present.id !== location.id)
          draft.merge(draft.update(location, { move: undefined }), present, 'holds-nothing');
        else if (start === undefined) draft.update(location, { move: undefined });
        else draft.relocate(location, { nodeId, copyId, start }, 'move');
      }
      return draft.actions;
    });
    log.info('moved volumes', { volumes: [...starts.keys()].join(), node: nodeId });
  }

  fail(error: unknown): StoreAction[] {
    if (error instanceof WriteError || error instanceof TaskChanged) return [];
    const { set, move } = this.#current;
    const problem = messageOf(error);
    return move.phase === MovePhase.WAITING && !move.isRequested
      ? locationActions(withProblem(set, problem))
      : begun(this.#deps.store, set, newId(this.#deps.random), problem);
  }

  async #choose(attempt: Attempt): Promise<void> {
    const { store, clock } = this.#deps;
    const { set, move } = this.#current;
    const need = needOf(store, set) ?? 'drain';
    if (need === 'capacity' && fitsAtHome(this.#deps, set)) {
      await reachSources(this.#deps, set, attempt.signal);
      await attempt.write(() => dropped(store, this.#current.set, ''));
      return;
    }
    const volumes = await this.#measure(set, attempt.signal);
    const candidates = evaluateNodes(store, set, clock.now(), volumes).filter(({ node }) =>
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
    await attempt.write(() =>
      this.#changed(({ id }) => ({
        phase: MovePhase.COPYING,
        toNodeId,
        ...problemFields(undefined),
        sizeBytes: volumes.find(({ location }) => location.id === id)?.bytes ?? 0,
      })),
    );
  }

  /** Has the destination fetch the images of the serving tasks. */
  async #fetchImages(signal: AbortSignal): Promise<void> {
    const { store, copier } = this.#deps;
    const { set, move } = this.#current;
    const images = servingImages(store, set);
    for (const { taskId, nodeId, image } of images) {
      if (nodeId === move.toNodeId) continue;
      await copier.fetchImage(move.toNodeId, taskId, signal).catch((cause: unknown) => {
        // A node can fetch only the image of a task that is still meant to run.
        const task = store.get('task', taskId);
        if (task === undefined || !isActive(task))
          throw new TaskChanged('a task has changed', { cause });
        const name = hostnameOf(store, move.toNodeId);
        throw new Error(`${name} cannot fetch the image ${image}: ${messageOf(cause)}`, { cause });
      });
    }
    for (const { image } of images) this.#fetchedImages.add(image);
  }

  /** Throws if stopping the tasks would only interrupt them. */
  async #checkBeforeStop(signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#deps;
    const volumes = await this.#measure(this.#current.set, signal);
    const { set, move } = this.#current;
    const obstacle = usageObstacle(volumes, move.toNodeId);
    if (obstacle !== undefined) throw new Error(obstacle);
    const { refusal } =
      evaluateNodes(store, set, clock.now(), volumes).find(
        ({ node }) => node.id === move.toNodeId,
      ) ?? {};
    if (refusal !== undefined) throw new Error(`${hostnameOf(store, move.toNodeId)}: ${refusal}`);
  }

  #copy(attempt: Attempt, location: VolumeLocation, isFinal: boolean): Promise<void> {
    const { volume, nodeId: fromNodeId } = location;
    const { toNodeId, id: copyId } = this.#current.move;
    const pass = { volume, fromNodeId, toNodeId, copyId, isFinal };
    return attempt.withProgress(
      (copiedBytes) => this.#changed(({ id }) => (id === location.id ? { copiedBytes } : {})),
      (onProgress) => this.#deps.copier.copy(pass, onProgress, attempt.signal),
    );
  }

  async #measure(set: VolumeSet, signal: AbortSignal): Promise<Measured[]> {
    const { store, copier } = this.#deps;
    const measured: Measured[] = [];
    for (const location of placedLocations(set)) {
      if (isHostPath(location.volume)) continue;
      const facts = await copier.inspect(location.nodeId, location.volume, signal);
      const others = facts.runningContainers.filter(({ taskId }) => {
        const task = store.get('task', taskId);
        return !set.members.some(({ service }) => service.id === task?.serviceId);
      });
      const bytes = hasData(location, facts) ? facts.usedBytes : 0;
      const canJoin = (facts.isEmpty || !facts.isPresent) && isOnlyOfReplicas(store, location);
      measured.push({ location, bytes, canJoin, otherUsers: others.map(({ name }) => name) });
    }
    return measured;
  }

  #changed(change: (location: VolumeLocation) => Partial<LocationMove>): StoreAction[] {
    return locationActions(
      this.#current.set.locations.flatMap((one) =>
        one.move ? [{ ...one, move: { ...one.move, ...change(one) } }] : [],
      ),
    );
  }

  /** Returns the set and its move, unless the move has ended or has to begin again. */
  #find(): Current | undefined {
    const { store } = this.#deps;
    const location = store.get('location', this.#id);
    const set = location && setOfLocation(store, location);
    const step = set && nextStep(store, set);
    return set && step?.kind === 'advance' ? { set, move: step.move } : undefined;
  }

  get #current(): Current {
    const current = this.#find();
    if (current === undefined || current.move.id !== this.#moveId)
      throw new Error('the move has changed');
    return current;
  }
}

/** A failure that leaves the move as it is. */
class TaskChanged extends Error {}

/** Throws unless the nodes that have the data of a set respond. */
export async function reachSources(
  { store, copier, clock }: MoverDeps,
  set: VolumeSet,
  signal: AbortSignal,
): Promise<void> {
  const expiry = new AbortController();
  const timer = clock.after(RESPONSE_MS, () => expiry.abort(new Error('no response')));
  try {
    for (const { nodeId, volume } of placedLocations(set)) {
      if (store.get('node', nodeId) !== undefined && !isHostPath(volume))
        await copier.inspect(nodeId, volume, AbortSignal.any([signal, expiry.signal]));
    }
  } finally {
    timer.cancel();
  }
}

export function fitsAtHome({ store, clock }: MoverDeps, set: VolumeSet): boolean {
  const home = placedLocations(set)[0]?.nodeId;
  const verdict = evaluateNodes(store, set, clock.now()).find(({ node }) => node.id === home);
  return verdict?.refusal === undefined;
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
function leaving({ set, move }: Current): VolumeLocation[] {
  return placedLocations(set).filter(({ nodeId }) => nodeId !== move.toNodeId);
}
