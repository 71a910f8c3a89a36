import { sleepOrAbort } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { type Release, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import type { NodeReport } from '../../../shared/volumes/node-report.ts';
import type { AuditTrail } from '../../api/audit/audit-log.ts';
import type { Control } from '../../api/control/control.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { isRecreation, isRunning, kindOf, runningReleases } from '../../model/services/releases.ts';
import { valuesRevision } from '../../model/services/stack-values.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { splitActions } from '../../store/writer.ts';
import type { Visited } from './address-results.ts';
import { callerOfAuthor, draftOf } from './changes.ts';
import { withCulprit } from './culprit.ts';
import {
  applyEntry,
  type EffectDeps,
  fail,
  finishActions,
  reportActions,
  stopEntry,
} from './effects.ts';
import { type FailedLogDeps, readFailedLog } from './failed-log.ts';
import { withRepairsFirst } from './group-repairs.ts';
import { handoversIn } from './handovers.ts';
import { historyOf, servicesOf } from './history.ts';
import { observe } from './observe.ts';
import { passwordStep } from './password-step.ts';
import { refusalText } from './plan.ts';
import { collect, removeExpired } from './retention.ts';
import { lookUpSources, type SourceDeps } from './sources.ts';
import { dataDeletion, surveyNodes } from './stack-data.ts';
import { stackVolumes } from './stack-volumes.ts';
import { StaleVolumeSearch } from './stale-volumes.ts';
import {
  type Effect,
  type Failure,
  firstMemory,
  type Memory,
  removedFailure,
  step,
} from './step.ts';
import { carryStep, conversionStep, type TransferStep } from './transfers.ts';
import { valuesAfterRemoval, valuesFate } from './values.ts';
import { failureOf, storedVerdict, verdictOf } from './verdict.ts';
import { ReleaseVisits, type VisitDeps } from './visits.ts';

export type RunnerDeps = Pick<LeaderDeps, 'store' | 'clock' | 'random' | 'log' | 'liveness'> &
  Pick<SourceDeps, 'getFromNode'> &
  Pick<VisitDeps, 'traffic' | 'liveness'> &
  FailedLogDeps &
  Readonly<{ control: Pick<Control, 'exclusively'>; audit: AuditTrail }>;

/** The interval at which the services of a release in progress are observed, and failed writes are retried. */
const POLL_MS = 150;
/** A refused change is retried for this long, because the allocator releases the port of an earlier change only later. */
const REFUSAL_MS = 3_000;
/** An expiry can be further away than the longest delay of a timer. */
const MAX_SLEEP_MS = 3_600_000;
const UPDATE_ENDS = ['completed', 'paused'];

/** This leader's in-memory state of a release. `key` changes with each applied change. */
type Progress = { key: string; memory: Memory; refusedSinceMs?: number };

/** The checks that one release runs in the background. */
type Checks = Readonly<{ visits: ReleaseVisits; volumes: StaleVolumeSearch }>;

/** Runs the leader loop that executes releases, trims histories and removes expired stacks. */
export async function runReleases(deps: RunnerDeps, signal: AbortSignal): Promise<void> {
  const { store, clock } = deps;
  const wakeup = new WakeSignal();
  const runner = new Runner(deps, () => wakeup.notify(), signal);
  const unsubscribe = store.onCommit((batch) => {
    if (runner.notice(batch)) wakeup.notify();
  });
  const stopWatchingClock = clock.onStep?.(() => wakeup.notify());
  try {
    while (!signal.aborted) {
      const { delayMs, hasFailed } = await runner.round();
      if (hasFailed) await sleepOrAbort(clock, POLL_MS, signal);
      const timer = delayMs === undefined ? undefined : clock.after(delayMs, () => wakeup.notify());
      await wakeup.wait(signal);
      timer?.cancel();
    }
  } finally {
    unsubscribe();
    runner.keepVisits([]);
    stopWatchingClock?.();
  }
}

/** A stack that is removed and deployed again repeats the ids of its releases. */
function instanceOf({ id, meta }: Release): string {
  return `${id}/${meta?.createdAtMs}`;
}

class Runner {
  readonly #deps: RunnerDeps;
  readonly #signal: AbortSignal;
  readonly #wake: () => void;
  readonly #progress = new Map<string, Progress>();
  /** By `instanceOf`. */
  readonly #checks = new Map<string, Checks>();
  /** The stacks whose history may have something to collect. */
  readonly #changed = new Set<string>();

  constructor(deps: RunnerDeps, wake: () => void, signal: AbortSignal) {
    this.#deps = deps;
    this.#wake = wake;
    this.#signal = signal;
    for (const table of ['release', 'releaseSpec'] as const)
      for (const { stack } of deps.store.all(table)) this.#changed.add(stack);
  }

  /** Notes the stacks that a commit concerns, and reports whether a round is due. */
  notice({ changes }: ChangeBatch): boolean {
    for (const { table, action, object } of changes) {
      if (table === 'release' || table === 'releaseSpec') this.#changed.add(object.stack);
      if ((table !== 'service' && table !== 'network') || action === 'update') continue;
      const stack = object.spec?.labels[STACK_LABEL] ?? '';
      if (this.#deps.store.countByKey('release', 'stack', stack) > 0) this.#changed.add(stack);
    }
    if (this.#changed.size > 0) return true;
    // The end of an update is usually the end of a release, and a task's monitor period begins when a round has seen it run.
    return (
      this.#progress.size > 0 &&
      changes.some(({ table, object }) =>
        table === 'task'
          ? this.#isUnobserved(object)
          : table === 'service' && UPDATE_ENDS.includes(object.updateStatus?.state ?? ''),
      )
    );
  }

  /** Reports whether a task has started or exited since the last round. A poll can miss a crash, because the first restart takes only 100 ms. */
  #isUnobserved({ id, serviceName, status, desiredState }: Task): boolean {
    const isUp = status?.state === TaskState.RUNNING && desiredState === TaskState.RUNNING;
    return this.#progress
      .values()
      .some(({ memory }) => memory.observations.get(serviceName)?.runningSinceMs.has(id) === !isUp);
  }

  /** Returns the times until the monitor periods end that have not ended yet. */
  #monitorDelays(): number[] {
    const nowMs = this.#deps.clock.monotonicMs();
    return [...this.#progress.values()]
      .flatMap(({ memory }) => [...memory.observations.values()])
      .map(({ stableAtMs }) => Math.ceil(stableAtMs - nowMs))
      .filter((delayMs) => delayMs > 0);
  }

  /** Advances each stack by one step. Returns the delay until the next round, if one is due without a commit. */
  async round(): Promise<Readonly<{ delayMs: number | undefined; hasFailed: boolean }>> {
    const { store, clock, log } = this.#deps;
    const running = runningReleases(store);
    const expiring = [
      ...new Set(store.byKey('release', 'state', 'expiring').map((one) => one.stack)),
    ]
      .flatMap((stack) => historyOf(store, stack)[0] ?? [])
      .filter(({ expiresAtMs }) => expiresAtMs > 0);
    const expired = expiring.filter(({ expiresAtMs }) => expiresAtMs <= clock.now());
    for (const id of this.#progress.keys())
      if (!running.some((release) => release.id === id)) this.#progress.delete(id);
    this.keepVisits(running);
    let hasFailed = false;
    const stacks = [...this.#changed, ...[...running, ...expired].map(({ stack }) => stack)];
    for (const stack of new Set(stacks)) {
      try {
        await this.#advance(stack);
      } catch (error) {
        if (this.#signal.aborted) break;
        hasFailed = true;
        this.#changed.add(stack);
        const fields = { stack, error: messageOf(error) };
        if (isShoalError(error)) log.debug('cannot write the progress of a release', fields);
        else log.error('cannot advance a release', fields);
      }
    }
    const delays = [
      ...(running.length > 0 || hasFailed ? [POLL_MS] : []),
      ...this.#monitorDelays(),
      ...expiring.map(({ expiresAtMs }) => Math.max(POLL_MS, expiresAtMs - clock.now())),
    ];
    return {
      delayMs: delays.length > 0 ? Math.min(MAX_SLEEP_MS, ...delays) : undefined,
      hasFailed,
    };
  }

  /** Stops the visits of all other releases. */
  keepVisits(running: readonly Release[]): void {
    const kept = new Set(running.map(instanceOf));
    for (const [key, { visits }] of this.#checks) {
      if (kept.has(key)) continue;
      visits.stop();
      this.#checks.delete(key);
    }
  }

  async #advance(stack: string): Promise<void> {
    const { store, clock } = this.#deps;
    if (this.#changed.delete(stack)) {
      await this.#locked(async (deps) => {
        const draft = draftOf(deps);
        await collect(draft, stack);
        if (draft.actions.length > 0) await deps.writer.write(draft.actions);
      });
    }
    const [release] = historyOf(store, stack);
    if (release === undefined) return;
    if (release.expiresAtMs > 0 && release.expiresAtMs <= clock.now()) {
      const reports =
        release.expiresVolumes || valuesRevision(store, stack) > 0
          ? await surveyNodes(this.#deps, 'names', this.#signal)
          : undefined;
      return this.#locked((deps) => this.#expire(deps, release, reports));
    }
    if (!isRunning(release)) return;
    const checks = this.#checks.get(instanceOf(release)) ?? {
      visits: new ReleaseVisits(this.#deps, this.#wake),
      volumes: new StaleVolumeSearch(this.#deps, this.#wake),
    };
    this.#checks.set(instanceOf(release), checks);
    const { visits, volumes } = checks;
    const baseline = visits.before(release);
    if (!volumes.before(release) || baseline === 'open') return;
    if (baseline !== 'done') return this.#update({ ...release, ...baseline });
    // An undo reverses the order of a deployment, because the earlier specs may be needed for the earlier kind of a volume.
    const isUndo = kindOf(release) === 'undo';
    const converts =
      !isUndo || release.conversions.some(({ replacementId }) => replacementId !== '');
    const convert = () => conversionStep(this.#deps, release);
    if (
      await this.#awaits(release, (converts ? convert() : undefined) ?? carryStep(store, release))
    )
      return;
    if (await this.#awaits(release, passwordStep(store, release))) return;
    const unserved = visits.failure(release);
    if (unserved !== undefined) return this.#fail(release, unserved);
    const progress = this.#progressOf(release);
    const { memory, effect } = step(
      withRepairsFirst(store, release),
      (one) => observe(store, one, release),
      handoversIn(store, release, this.#deps.liveness),
      progress.memory,
      { monotonicMs: clock.monotonicMs(), wallMs: clock.now() },
    );
    progress.memory = memory;
    if (effect?.kind !== 'finish') {
      visits.stop();
      volumes.reset();
    }
    if (effect === undefined) return;
    if (
      'entry' in effect &&
      (await this.#awaits(release, carryStep(store, release, effect.entry.name)))
    )
      return;
    if (effect.kind === 'finish') {
      if (await this.#awaits(release, convert())) return;
      return this.#conclude(release, checks, effect.warnings);
    }
    const failure =
      effect.kind === 'fail'
        ? effect
        : await this.#locked((deps) => this.#carryOut(deps, release, effect, progress));
    if (failure !== undefined) await this.#fail(release, failure);
  }

  /** Ends a release whose services are ready, once its addresses are visited. Its verdict decides whether it has succeeded. */
  async #conclude(
    release: Release,
    { visits, volumes }: Checks,
    ofServices: readonly string[],
  ): Promise<void> {
    const { store, clock } = this.#deps;
    const { visited, warnings } = visits.after(release);
    const hidden = volumes.after();
    if (warnings.length > 0)
      return this.#update({ ...release, warnings: [...release.warnings, ...warnings] });
    if (visited === undefined || hidden === undefined) return;
    const verdict = verdictOf(store, release, 'ready', visited, hidden);
    const failure = failureOf(verdict, release);
    if (failure !== undefined)
      return this.#fail(release, withCulprit(store, release, failure), visited);
    const ended = { ...release, verdict: storedVerdict(verdict) };
    await this.#locked(({ writer }) => writer.write(finishActions(ended, ofServices, clock.now())));
  }

  /** Performs a step that transfers data. Reports whether there is one, so that the release cannot continue yet. */
  async #awaits(release: Release, next: TransferStep | undefined): Promise<boolean> {
    if (next === undefined) return false;
    // The duration of a transfer does not count towards the timeout of a wait.
    this.#progress.delete(release.id);
    if (next.kind === 'fail') await this.#fail(release, next);
    else if (next.request.length > 0)
      await this.#locked(({ writer }) => writer.write(next.request));
    return true;
  }

  async #update(release: Release): Promise<void> {
    await this.#locked(({ writer }) => writer.write([updateAction('release', release)]));
  }

  async #fail(release: Release, failure: Failure, visited?: Visited): Promise<void> {
    const [found = new Map(), failedLog] = failure.undoes
      ? await Promise.all([
          lookUpSources(this.#deps, release.stack, this.#signal),
          readFailedLog(this.#deps, release, failure.taskId),
        ])
      : [];
    const failed = { ...release, ...(failedLog && { failedLog }) };
    await this.#locked((deps) => fail(deps, failed, failure, found, visited));
    this.#deps.log.warn('a release has failed', { release: release.id, error: failure.message });
  }

  #progressOf({ id, meta, services }: Release): Progress {
    const key = `${meta?.createdAtMs}/${services.filter((one) => one.applied > 0).length}/${services.filter(isRecreation).length}`;
    const known = this.#progress.get(id);
    if (known?.key === key) return known;
    const progress = { key, memory: firstMemory(this.#deps.clock.monotonicMs()) };
    this.#progress.set(id, progress);
    return progress;
  }

  /** Writes an effect. Returns the failure of the release if a change is permanently refused. */
  async #carryOut(
    deps: EffectDeps,
    release: Release,
    effect: Exclude<Effect, { kind: 'fail' | 'finish' }>,
    progress: Progress,
  ): Promise<Failure | undefined> {
    const { store, writer, clock } = deps;
    if (effect.kind === 'report') {
      await writer.write(reportActions(release, effect.state, effect.message));
      return undefined;
    }
    const { entry } = effect;
    const { name, action, serviceId } = entry;
    if (action === 'update' && store.get('service', serviceId) === undefined)
      return removedFailure(name);
    const change =
      effect.kind === 'stop'
        ? stopEntry(deps, release, entry, effect.handover)
        : applyEntry(deps, release, entry);
    const refusal = await change.catch((error: unknown) => {
      if (isShoalError(error, 'resource-exhausted')) return error;
      throw error;
    });
    if (refusal === undefined) return undefined;
    const nowMs = clock.monotonicMs();
    progress.refusedSinceMs ??= nowMs;
    if (nowMs - progress.refusedSinceMs < REFUSAL_MS) return undefined;
    const message = refusalText(entry, refusal.message);
    return { kind: 'fail', message, service: name, taskId: '', undoes: release.atomic };
  }

  /** `reports` are needed to delete the stack's own volumes or its stored values. */
  async #expire(
    deps: EffectDeps,
    release: Release,
    reports: readonly NodeReport[] | undefined,
  ): Promise<void> {
    const { stack, author } = release;
    // A deployment can have extended the expiry while this call waited for the lock.
    if (historyOf(deps.store, stack)[0] !== release) return;
    const draft = draftOf(deps);
    const kept = await removeExpired(draft, release);
    // The author can lack the permission to remove a service, which then still uses its volumes.
    const isRemoved = servicesOf(draft.store, stack).size === 0;
    const [caller, { store }] = [callerOfAuthor(author), deps];
    const found = reports && isRemoved ? stackVolumes(store, caller, stack, reports) : [];
    const volumes = release.expiresVolumes ? found : [];
    const values =
      reports && isRemoved
        ? valuesFate(store, caller, stack, found, reports, release.expiresVolumes === true)
        : undefined;
    const deletion = [
      ...dataDeletion(store, stack, volumes, reports ?? [], deps.clock.now()),
      ...valuesAfterRemoval(store, stack, values),
    ];
    if (values?.keptBecause) kept.push(`stored values: ${values.keptBecause}`);
    for (const { name, keptBecause } of volumes)
      if (keptBecause) kept.push(`volume ${name}: ${keptBecause}`);
    await deps.audit.follow(
      caller,
      () => ({ action: 'expire', kind: 'stack', name: stack, id: '' }),
      async () => {
        const [first = [], ...rest] = splitActions(deletion);
        await deps.writer.write([...draft.actions, ...first]);
        for (const batch of rest) await deps.writer.write(batch);
      },
    );
    deps.log.info('removed an expired stack', { stack, kept: kept.join('; ') });
  }

  /** Runs `work` under the control API's lock, with writes that end with this leader's term. */
  #locked<T>(work: (deps: EffectDeps) => Promise<T>): Promise<T> {
    const { control, audit } = this.#deps;
    const signal = this.#signal;
    return control.exclusively((deps) => {
      const write: typeof deps.writer.write = (actions) => deps.writer.write(actions, signal);
      return work({ ...deps, writer: { write }, audit });
    }, signal);
  }
}
