// Executes the carries of the releases in progress. Each phase is in the release's record, so any leader can continue it.
import { sleep } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import {
  CarryPhase,
  CopyStart,
  type DataCarry,
  type Release,
  type Service,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { isOnNode, isWanted } from '../../../shared/model/service/task-state.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { isRunning, REQUIRE_RELEASES } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { locationActions, relocated } from '../../model/volumes/locations/records.ts';
import {
  isActive,
  mounters,
  nameOf,
  newLocation,
} from '../../model/volumes/locations/volume-set.ts';
import { claimExemption } from '../../safety/stop.ts';
import { taskStopAction } from '../../store/desired-state.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { carryText, oneOffObstacle, REQUIRE_CARRIES, setAsideText } from './carries.ts';
import { isOccupied, performStep } from './carry-client.ts';
import { sitesOf } from './carry-sites.ts';
import type { EffectDeps } from './effects.ts';
import type { SourceDeps } from './sources.ts';
import type { Failure } from './step.ts';

type Deps = Pick<LeaderDeps, 'store' | 'clock' | 'log'> &
  Pick<SourceDeps, 'getFromNode'> &
  Readonly<{ locked(work: (deps: EffectDeps) => Promise<void>): Promise<void> }>;

/** The work of this leader for one release. `work` is set while a phase is in progress. */
type Job = {
  readonly carries: readonly DataCarry[];
  readonly stop: AbortController;
  work?: Promise<void> | undefined;
  failure?: Failure;
};

/** A carry cannot succeed. */
class CarryError extends Error {
  readonly carry: DataCarry;

  constructor(carry: DataCarry, why: string) {
    super(why);
    this.carry = carry;
  }
}

const POLL_MS = 100;
const RETRY_MS = 1_000;
const DISCARD_TIMEOUT_MS = 600_000;

/** Runs the carries beside the release loop, which must not wait for a copy. */
export class CarryRunner {
  readonly #deps: Deps;
  readonly #signal: AbortSignal;
  readonly #jobs = new Map<string, Job>();

  constructor(deps: Deps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  /**
   * Starts the carries that are due, and returns `busy` until they have ended. `next` is the service that the release is
   * about to change. All first passes precede the first change, so that most failures leave the stack as it was.
   */
  advance(release: Release, next?: string): 'busy' | 'clear' | Failure {
    const { id, carries } = release;
    if (carries.length === 0) return 'clear';
    const job: Job = this.#jobs.get(id) ?? { carries, stop: new AbortController() };
    this.#jobs.set(id, job);
    if (job.failure !== undefined || job.work !== undefined) return job.failure ?? 'busy';
    const pending = carries.filter(({ phase }) => phase === CarryPhase.PENDING);
    const due = carries.filter(({ phase, writers, takers }) =>
      phase === CarryPhase.STAGED
        ? next !== undefined && [...writers, ...takers].includes(next)
        : phase === CarryPhase.STOPPING,
    );
    if (pending.length + due.length === 0) return 'clear';
    const signal = AbortSignal.any([this.#signal, job.stop.signal]);
    const work =
      pending.length > 0
        ? this.#stage(release, pending, signal)
        : this.#finish(release, due, signal);
    job.work = work
      .catch((error: unknown) => {
        if (signal.aborted) return;
        const carry = error instanceof CarryError ? error.carry : (pending[0] ?? due[0]);
        if (carry !== undefined) job.failure = this.#failureOf(release, carry, messageOf(error));
      })
      .finally(() => {
        job.work = undefined;
      });
    return 'busy';
  }

  /** Cancels the work for all other releases, and removes what it has staged. */
  keepOnly(running: readonly Release[]): void {
    for (const [id, job] of this.#jobs) {
      const isSame = (one: Release) => one.id === id && one.carries[0]?.id === job.carries[0]?.id;
      if (running.some(isSame)) continue;
      this.#jobs.delete(id);
      job.stop.abort();
      void this.#discard(job);
    }
  }

  async #stage(release: Release, carries: readonly DataCarry[], signal: AbortSignal) {
    for (const carry of carries) await this.#perform(release, 'copy', carry, signal);
    const warnings: string[] = [];
    for (const carry of carries) {
      if (carry.setsAside && (await isOccupied(this.#deps, carry, signal).catch(() => true)))
        warnings.push(setAsideText(this.#deps.store, carry));
    }
    await this.#write(release, signal, (now) =>
      inPhase({ ...now, warnings: [...now.warnings, ...warnings] }, carries, CarryPhase.STAGED),
    );
  }

  async #finish(release: Release, carries: readonly DataCarry[], signal: AbortSignal) {
    const { store } = this.#deps;
    await this.#awaitOneOffTasks(release, carries, signal);
    // Rewriting the pending tasks fails an assignment that the scheduler has decided before the hold.
    await this.#write(release, signal, (now) => [
      ...inPhase(now, carries, CarryPhase.STOPPING),
      ...stoppedServices(store, carries)
        .flatMap(({ id }) => [...store.tasksOfService(id)])
        .filter((task) => isActive(task) && !isOnNode(task))
        .map((task) => updateAction('task', task)),
    ]);
    await this.#stopWriters(release, carries, signal);
    for (const carry of carries) await this.#perform(release, 'finish', carry, signal);
    await this.#write(release, signal, (now) => {
      for (const carry of carries) checkSites(store, now, carry);
      return [...inPhase(now, carries, CarryPhase.DONE), ...recordActions(store, carries)];
    });
  }

  /** Waits for the one-off tasks that were started during the first pass. The services keep running meanwhile. */
  async #awaitOneOffTasks(release: Release, carries: readonly DataCarry[], signal: AbortSignal) {
    const { store, clock } = this.#deps;
    const untilMs = clock.monotonicMs() + release.timeoutMs;
    for (;;) {
      const obstacle = oneOffObstacle(store, carries);
      if (obstacle === undefined) return;
      if (clock.monotonicMs() > untilMs) throw new Error(obstacle);
      await sleep(clock, RETRY_MS, signal);
    }
  }

  /** Stops the tasks that write to the sources, and waits until their nodes have reported their exits. */
  async #stopWriters(release: Release, carries: readonly DataCarry[], signal: AbortSignal) {
    const { store, clock } = this.#deps;
    const untilMs = clock.monotonicMs() + release.timeoutMs;
    const running = () =>
      stoppedServices(store, carries).flatMap(({ id }) =>
        [...store.tasksOfService(id)].filter(isOnNode),
      );
    for (let [task] = running(); task !== undefined; [task] = running()) {
      if (clock.monotonicMs() > untilMs)
        throw new Error(`a task of ${task.serviceName} did not exit in time`);
      if (stopActions(store, carries).length > 0)
        await this.#write(release, signal, () => stopActions(store, carries));
      await sleep(clock, POLL_MS, signal);
    }
  }

  /** Repeats a call to a node that cannot be reached, until the release's timeout has passed since the first error. */
  async #perform(release: Release, step: 'copy' | 'finish', carry: DataCarry, signal: AbortSignal) {
    const { clock } = this.#deps;
    let untilMs: number | undefined;
    for (;;) {
      let problem: string | undefined;
      try {
        problem = await performStep(this.#deps, step, carry, signal);
        if (problem === undefined) return;
      } catch (error) {
        untilMs ??= clock.monotonicMs() + release.timeoutMs;
        if (clock.monotonicMs() >= untilMs) problem = messageOf(error);
      }
      if (problem !== undefined) throw new CarryError(carry, problem);
      await sleep(clock, RETRY_MS, signal);
    }
  }

  /** Writes the actions for the current record of a release, and repeats that after a conflict. */
  async #write(
    { id, timeoutMs }: Release,
    signal: AbortSignal,
    actionsFor: (release: Release) => StoreAction[],
  ): Promise<void> {
    const { clock, locked } = this.#deps;
    const untilMs = clock.monotonicMs() + timeoutMs;
    for (;;) {
      try {
        return await locked(async ({ store, writer }) => {
          signal.throwIfAborted();
          const release = store.get('release', id);
          if (release === undefined || !isRunning(release))
            throw new Error('the release has ended');
          await writer.write([REQUIRE_RELEASES, REQUIRE_CARRIES, ...actionsFor(release)]);
        });
      } catch (error) {
        if (!isShoalError(error) || clock.monotonicMs() > untilMs) throw error;
        await sleep(clock, POLL_MS, signal);
      }
    }
  }

  #failureOf({ atomic }: Release, carry: DataCarry, why: string): Failure {
    const service = carry.to?.service ?? '';
    const message = `${service}: cannot copy ${carryText(this.#deps.store, carry)}: ${why}. The data is unchanged, and ${carry.from?.service} keeps using it`;
    return { kind: 'fail', message, service, taskId: '', undoes: atomic };
  }

  /** Never rejects. A node also removes an unfinished copy of a volume after a day. */
  async #discard({ carries, work }: Job): Promise<void> {
    const { clock, log } = this.#deps;
    await work;
    const deadline = new AbortController();
    const timer = clock.after(DISCARD_TIMEOUT_MS, () => deadline.abort());
    const signal = AbortSignal.any([this.#signal, deadline.signal]);
    for (const carry of carries) {
      const error = await performStep(this.#deps, 'discard', carry, signal).catch(messageOf);
      if (error !== undefined)
        log.warn('cannot remove a staged copy', { target: carry.to?.source ?? '', error });
    }
    timer.cancel();
  }
}

function inPhase(release: Release, changed: readonly DataCarry[], phase: CarryPhase) {
  const carries = release.carries.map((one) =>
    one.phase < phase && changed.some(({ id }) => id === one.id) ? { ...one, phase } : one,
  );
  return [updateAction('release', { ...release, carries })];
}

function stoppedServices(view: ReadView, carries: readonly DataCarry[]): Service[] {
  const names = new Set(carries.flatMap(({ writers, sharers }) => [...writers, ...sharers]));
  return [...names].flatMap((name) => view.byName('service', name) ?? []);
}

/** A one-off task, or that of a job that keeps its data, runs to its end, because nothing would start it again. */
function stopActions(view: ReadView, carries: readonly DataCarry[]): StoreAction[] {
  return stoppedServices(view, carries).flatMap((service) => {
    const isWriter = carries.some(({ writers }) => writers.includes(nameOf(service)));
    const tasks = [...view.tasksOfService(service.id)]
      .filter((task) => isOnNode(task) && isWanted(task.desiredState) && !isOneOff(task))
      .filter(({ jobIteration }) => isWriter || jobIteration === undefined);
    const facts = { view, service, tasks: () => replicaTasks(view, service.id) };
    const approval = claimExemption(facts, 'data-carry', tasks);
    return tasks.map((task) => approval.approve(taskStopAction(task, { code: 'data-carried' })));
  });
}

/** Throws if the service has used data on another node since the release was planned, so that the copy is outdated. */
function checkSites(view: ReadView, { carries }: Release, carry: DataCarry): void {
  const service = view.byName('service', carry.from?.service ?? '');
  const sites = service ? sitesOf(view, service, carry.path) : [];
  const isCovered = sites
    .filter(({ source }) => source === carry.from?.source)
    .every(({ nodeId, source }) =>
      carries.some((one) => one.nodeId === nodeId && one.from?.source === source),
    );
  if (!isCovered) throw new CarryError(carry, 'the data has moved to another node: try again');
}

/** Returns the writes that make each new volume the current copy of its services. */
function recordActions(view: ReadView, carries: readonly DataCarry[]): StoreAction[] {
  const locations = carries.flatMap(({ id: copyId, nodeId, to, owners }) => {
    const [service] = owners;
    if (service === undefined || to === undefined) return [];
    const { source: volume } = to;
    const records = view.byKey('location', 'volume', volume);
    const isShared = carries.filter((one) => one.to?.source === volume).length > 1;
    const created = newLocation(view, { volume, service, nodeId });
    const own =
      records.find((one) => one.nodeId === nodeId) ??
      records.find((one) => !isShared && mounters(view, one).length === 0) ??
      (isShared ? { ...created, id: `${volume}/${service}/${copyId}` } : created);
    const others = records
      .filter((one) => !isShared && one !== own && one.services.some((it) => owners.includes(it)))
      .map((one) => ({ ...one, services: one.services.filter((it) => !owners.includes(it)) }));
    const current = relocated(view, own, { nodeId, copyId, start: CopyStart.ADOPT });
    return [{ ...current, services: owners, left: [] }, ...others];
  });
  const unowned = carries.flatMap((carry) => replicaRecords(view, carries, carry));
  return locationActions([
    ...new Map([...unowned, ...locations].map((one) => [one.id, one])).values(),
  ]);
}

/**
 * Returns the records for a copy that several replicas mount by one name. They take effect once the service has one
 * replica, whose node accepts the volume only with the id of this copy. As after scaling up, the service's own record is
 * that of its first slot.
 */
function replicaRecords(
  view: ReadView,
  all: readonly DataCarry[],
  carry: DataCarry,
): VolumeLocation[] {
  const { id: copyId, nodeId, to, owners } = carry;
  if (owners.length > 0 || to === undefined || isHostPath(to.source)) return [];
  const { source: volume, service, slot } = to;
  const records = view.byKey('location', 'volume', volume);
  const released = (one: VolumeLocation) => ({
    ...one,
    services: one.services.filter((name) => name !== service),
  });
  const own = released(
    records.find((one) => one.nodeId === nodeId) ?? {
      ...newLocation(view, { volume, service, nodeId }),
      id: `${volume}/${service}/${copyId}`,
    },
  );
  const current = relocated(view, own, { nodeId, copyId, start: CopyStart.ADOPT });
  if (slot !== 1) return [current];
  const outdated = records.filter(
    (one) => !all.some((other) => other.nodeId === one.nodeId && other.to?.source === volume),
  );
  return [{ ...current, services: [...own.services, service] }, ...outdated.map(released)];
}
