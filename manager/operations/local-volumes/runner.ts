import { doubledMs } from '../../../shared/async/backoff.ts';
import { KeyedWorkers, type Urgency, type Worker } from '../../../shared/async/keyed-workers.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Node, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { isCordoned } from '../../../shared/maintenance/plan.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { isCurrentCopy } from '../../../shared/model/volume/copy-records.ts';
import { taskReason } from '../../../shared/reasons/read.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { disruptionOf, isJoining, isLeaving } from '../../model/nodes/node-state.ts';
import { runningReleases } from '../../model/services/releases.ts';
import { nameOf, peersOf } from '../../model/volumes/locations/bindings.ts';
import { hasOtherWrites } from '../../model/volumes/locations/copies.ts';
import { setOfLocation } from '../../model/volumes/locations/volume-set.ts';
import { openReplacements } from '../../model/volumes/replacements.ts';
import { retiredMounts } from '../../safety/retired-data.ts';
import type { Change } from '../../store/types.ts';
import { type CarryDeps, CarryDriver } from './carry.ts';
import { forgetIfEmpty, forgetIfRemoved, reinstateIfDeleted } from './cleanup.ts';
import { type DeletionDeps, deleteCopies, nodesWithDeletions } from './deletion.ts';
import type { MoverDeps } from './move.ts';
import { Mover } from './mover.ts';
import { reconcileCopy } from './reconcile-copy.ts';
import { runRecorder } from './recorder.ts';
import { type ReplacementDeps, ReplacementDriver } from './replace/driver.ts';
import { advance, type Failures, type Outcome, type StoredDriver } from './transfer.ts';

export type LocalVolumeDeps = MoverDeps & ReplacementDeps & CarryDeps & DeletionDeps;

const FORGET_INTERVAL_MS = 600_000;
const RETRY_PAUSES = { firstMs: 2_000, lastMs: 120_000 };
/** Retry delays for a carry, a replacement or a deletion. They are short because a user is waiting. */
const SHORT_PAUSES = { firstMs: 1_000, lastMs: 5_000 };
/** How often a carry checks whether its release has requested the switch. */
const IDLE_MS = 100;
const DISCARD_TIMEOUT_MS = 600_000;
const RECORDS_PER_TURN = 100;

type Workers = Readonly<{
  /** The urgency `now` also ends a backoff, for changes that may have removed the cause of a failure. */
  request: (id: string, urgency?: Urgency) => void;
  exited: () => Promise<void>;
}>;

/** Runs the leader's loops for local volumes until `signal` aborts. */
export async function runLocalVolumes(deps: LocalVolumeDeps, signal: AbortSignal): Promise<void> {
  const { store } = deps;
  const mover = new Mover(deps);
  const isFirstOfSet = (id: string) => {
    const location = store.get('location', id);
    const [first] =
      location && isCurrentCopy(location) ? setOfLocation(store, location).locations : [];
    if (first !== undefined && first.id !== id) moves.request(first.id);
    return first?.id === id;
  };
  // The first record of a set performs the steps for the whole set.
  const moves: Workers = workersOf(deps, signal, async (id) =>
    isFirstOfSet(id) ? await mover.step(id, signal) : 'done',
  );
  const cleanups = workersOf(deps, signal, async (id) => {
    await forgetIfEmpty(deps, id, signal);
    return await reconcileCopy(deps, id, signal);
  });
  const waiting = workersOf(deps, signal, (id) => reinstateIfDeleted(deps, id, signal));
  const deletions = workersOf(deps, signal, (id) => deleteCopies(deps, id, signal), SHORT_PAUSES);
  const recorded = new WakeSignal();
  const onChange = (change: Change) => {
    if (change.table === 'location') {
      const { object, previous } = change;
      recorded.notify();
      for (const { nodeId } of object.deletion?.pending ?? []) deletions.request(nodeId);
      if ((object.identity ?? object.deletion) !== undefined) return;
      if (object.succession || object.bindings.every(({ slot }) => slot === 0))
        cleanups.request(object.id);
      // A destination can have become free, and the remaining copy of a service can now be its only one.
      if (change.action === 'remove')
        for (const { id } of store.byKey('location', 'volume', object.volume))
          moves.request(id, 'now');
      // A record that has left a set during its move still has that move, and has not performed steps of its own.
      if (previous?.move && !object.move)
        for (const { id } of store.byKey('location', 'state', 'moving')) moves.request(id);
      const isRequest = object.move?.isRequested === true && object.move.id !== previous?.move?.id;
      moves.request(object.id, isRequest ? 'now' : 'soon');
    } else if (change.table === 'node' && isRelevant(change)) {
      if (nodesWithDeletions(store).has(change.object.id))
        deletions.request(change.object.id, 'now');
      const own = store.byKey('location', 'node', change.object.id);
      const moving = store.byKey('location', 'state', 'moving');
      // A node that joins or gets a label can take a set whose constraints have kept it on a drained node.
      const isCandidate =
        change.object.spec !== change.previous?.spec || isJoining(change.previous);
      const drained = isCandidate
        ? [...store.all('location')].filter(({ nodeId }) => isLeaving(store.get('node', nodeId)))
        : [];
      for (const { id } of [...own, ...moving, ...drained]) moves.request(id, 'now');
      for (const { id } of store.byKey('location', 'formerNode', change.object.id))
        cleanups.request(id, 'now');
    } else if (change.table === 'cluster') {
      if (!sameValue(change.object.volumeReplacements, change.previous?.volumeReplacements))
        for (const { id } of store.byKey('location', 'state', 'moving')) moves.request(id, 'now');
    } else if (change.table === 'service' && affectsMoves(change)) {
      for (const peer of peersOf(store, change.object)) requestFor(nameOf(peer), 'now');
    } else if (change.table === 'task') {
      const { object, previous } = change;
      const hasLeft =
        previous && isOnNode(previous) && (change.action === 'remove' || !isOnNode(object));
      for (const { name } of hasLeft ? (object.localVolumes?.uses ?? []) : []) {
        for (const { id, nodeId } of store.byKey('location', 'name', name))
          if (nodeId === object.nodeId) cleanups.request(id, 'now');
      }
      const isStuck = object.status?.state === TaskState.PENDING && object.status.err !== '';
      if (isStuck && taskReason(object.status)?.code === 'data-retired')
        waiting.request(object.serviceId, 'now');
      const wasStuck = previous?.status?.state === TaskState.PENDING && previous.status.err !== '';
      const service = isStuck !== wasStuck ? store.get('service', object.serviceId) : undefined;
      for (const peer of service ? peersOf(store, service) : []) requestFor(nameOf(peer), 'soon');
    }
  };
  const requestFor = (service: string, urgency: Urgency) => {
    for (const { id } of store.byKey('location', 'service', service)) moves.request(id, urgency);
  };
  const transfers = new KeyedWorkers(deps.clock, signal);
  const startTransfers = () => {
    const start = (key: string, driver: StoredDriver) =>
      transfers.request(key, () => transferWorker(deps, driver, signal), 'soon');
    for (const { id } of openReplacements(store)) start(id, new ReplacementDriver(deps, id));
    for (const release of runningReleases(store))
      if (release.carries[0]) start(release.carries[0].id, new CarryDriver(deps, release));
  };
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'cluster' || table === 'release')) startTransfers();
    if (store.count('location') > 0) for (const change of changes) onChange(change);
  });
  try {
    for (const { id } of store.byKey('location', 'state', 'unsettled')) cleanups.request(id);
    for (const { id, spec } of store.all('service'))
      if (retiredMounts(store, spec).length > 0) waiting.request(id);
    for (const id of nodesWithDeletions(store)) deletions.request(id);
    startTransfers();
    await Promise.all([
      requestAll(deps, moves, signal),
      runRecorder(deps, signal),
      forgetRemoved(deps, recorded, signal),
    ]);
  } finally {
    unsubscribe();
    await Promise.all([moves, cleanups, waiting, deletions, transfers].map((one) => one.exited()));
  }
}

/** Requests a step for every record, a slice in each turn of the event loop. */
async function requestAll(
  { store, clock }: MoverDeps,
  moves: Workers,
  signal: AbortSignal,
): Promise<void> {
  for (const [index, { id }] of [...store.all('location')].entries()) {
    if (index > 0 && index % RECORDS_PER_TURN === 0) await sleepOrAbort(clock, 0, signal);
    if (signal.aborted) return;
    moves.request(id);
  }
}

/** Returns the worker that advances a carry or a replacement until it has ended, and then removes its staged copies. */
function transferWorker(deps: MoverDeps, driver: StoredDriver, signal: AbortSignal): Worker {
  const { clock, log } = deps;
  const failures: Failures = {};
  let retries = 0;
  const warn = (text: string) => (error: unknown) => {
    if (!signal.aborted) log.warn(text, { error: messageOf(error) });
  };
  return {
    step: async () => {
      if (driver.isOpen) {
        const outcome = await advance(deps, driver, failures, signal).catch(
          warn('cannot store the failure of a transfer'),
        );
        retries = outcome === 'again' || outcome === 'done' ? 0 : retries + 1;
        if (outcome === 'done') return IDLE_MS;
        return retries > 0 && driver.isOpen ? doubledMs(retries, SHORT_PAUSES) : 0;
      }
      const deadline = new AbortController();
      const timer = clock.after(DISCARD_TIMEOUT_MS, () => deadline.abort());
      await driver
        .discard(AbortSignal.any([signal, deadline.signal]))
        .catch(warn('cannot remove a staged copy'));
      timer.cancel();
      return undefined;
    },
  };
}

/** Returns workers that repeat `step` for a location, a service or a node until it is done, with a backoff after each failure. */
function workersOf(
  { clock, log }: MoverDeps,
  signal: AbortSignal,
  step: (id: string) => Promise<Outcome>,
  pauses = RETRY_PAUSES,
): Workers {
  const workers = new KeyedWorkers(clock, signal);
  const newWorker = (key: string): Worker => {
    let failures = 0;
    return {
      step: async () => {
        const outcome = await step(key).catch((error: unknown): Outcome => {
          if (!signal.aborted) log.warn('retrying a volume', { key, error: messageOf(error) });
          return 'later';
        });
        if (outcome === 'later') return doubledMs(++failures, pauses);
        return outcome === 'again' ? 0 : undefined;
      },
    };
  };
  return {
    request: (id, urgency = 'soon') => workers.request(id, () => newWorker(id), urgency),
    exited: () => workers.exited(),
  };
}

function isRelevant({ object, previous, action }: Extract<Change, { table: 'node' }>): boolean {
  return (
    action !== 'update' ||
    object.spec !== previous?.spec ||
    disruptionOf(object) !== disruptionOf(previous) ||
    isJoining(object) !== isJoining(previous) ||
    (isCordoned(object) && !sameValue(rebootInputs(object), rebootInputs(previous))) ||
    (isLeaving(object) && hasOtherWrites(object, previous)) ||
    object.status?.state !== previous?.status?.state ||
    (object.description === undefined) !== (previous?.description === undefined)
  );
}

/** Returns the fields that decide which volumes leave a node before its reboot. */
function rebootInputs(node: Node | undefined) {
  const { maintenance, description } = node ?? {};
  return [maintenance?.phase, maintenance?.pinnedServiceIds, description?.unwritten];
}

/** The volumes of a service that a recovery holds do not move, so the end of the hold can start a move. */
function affectsMoves({ object, previous }: Extract<Change, { table: 'service' }>): boolean {
  return (
    object.spec !== previous?.spec || (previous?.hold !== undefined && object.hold === undefined)
  );
}

async function forgetRemoved(
  deps: MoverDeps,
  recorded: WakeSignal,
  signal: AbortSignal,
): Promise<void> {
  const { store, clock, log } = deps;
  while (!signal.aborted) {
    if (store.count('location') === 0) await recorded.wait(signal);
    await sleepOrAbort(clock, FORGET_INTERVAL_MS, signal);
    // An identity is forgotten after its copies.
    const all = [...store.all('location')].sort(
      (a, b) => Number(!b.identity) - Number(!a.identity),
    );
    for (const location of all) {
      if (signal.aborted) return;
      await forgetIfRemoved(deps, location, signal).catch((error: unknown) => {
        log.debug('failed to check a volume', { volume: location.id, error: messageOf(error) });
      });
    }
  }
}
