import { aborted } from '../../../shared/async/abort.ts';
import { backoffMs } from '../../../shared/async/backoff.ts';
import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import { within } from '../../../shared/async/within.ts';
import { IN_PROGRESS } from '../../../shared/csi/requests.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Volume, VolumeClaim } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { redact } from '../../../shared/text/redact.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { isReplicated } from '../../model/volumes/claims.ts';
import { maskedValues, secretsOfVolume } from '../../model/volumes/volume-secrets.ts';
import { removeAction, updateAction } from '../../store/tables.ts';
import { type CsiController, DriverError } from './controller.ts';
import type { Instance } from './drivers.ts';
import { afterNodeExpansion, completed, type Effect, failed, perform, started } from './effects.ts';
import { classify } from './failures.ts';
import { keyOfStep, routeOf, type Step, stepsOf } from './steps.ts';
import { transitionOf } from './transitions.ts';

const CALL_TIMEOUT_MS = 30_000;
/** A call without an answer counts as in flight for this long, which allows for clock drift. */
const IN_FLIGHT_MS = CALL_TIMEOUT_MS + 3_000;
const RETRY_PAUSES = { firstMs: 500, lastMs: 60_000 };

export type QueueDeps = LeaderDeps &
  Readonly<{
    controller: CsiController;
    /** Runs an attach after the earlier ones with the same key. */
    inTurn: (key: string, attach: () => Promise<void>) => Promise<void>;
    signal: AbortSignal;
  }>;

type Retry = Readonly<{ failures: number; atMs: number }>;

/** Advances one volume and its claims, with at most one write or call at a time. All times are monotonic. */
export class VolumeQueue {
  readonly #deps: QueueDeps;
  readonly #volumeId: string;
  /** No call starts before this time, because an earlier one might still be in flight. */
  #quietAtMs = 0;
  #retries = new Map<string, Retry>();
  /** When each delayed transition was first seen. */
  #seenAtMs = new Map<string, number>();

  constructor(deps: QueueDeps, volumeId: string) {
    this.#deps = deps;
    this.#volumeId = volumeId;
  }

  /** Waits for a call that the previous leader might have made. Only a pending step can have such a call. */
  inherit(): void {
    const { volume, claims } = this.#read();
    if (volume === undefined || isReplicated(volume)) return;
    if (volume.info === undefined && !volume.createStarted) return;
    if (stepsOf(volume, claims).length === 0) return;
    this.#quietAtMs = this.#deps.clock.monotonicMs() + IN_FLIGHT_MS;
  }

  /**
   * Performs the next write or call. Returns the delay until the next one, which is infinite if it depends on a change in
   * the store, or undefined if nothing is pending.
   */
  async advance(): Promise<number | undefined> {
    const nowMs = this.#deps.clock.monotonicMs();
    const { volume, claims } = this.#read();
    const { action, dueMs } = this.#nextTransition(volume, claims, nowMs);
    if (action !== undefined) return this.#write([action]).then(() => 0);
    const claimDelayMs = dueMs === undefined ? undefined : dueMs - nowMs;
    if (volume === undefined || isReplicated(volume)) return claimDelayMs;
    const steps = stepsOf(volume, claims);
    let settled = afterNodeExpansion(volume, claims);
    if (volume.problem !== '' && steps.every((step) => 'claim' in step || 'snapshot' in step)) {
      settled = { ...settled, problem: '' };
    }
    if (settled !== volume) return this.#write([updateAction('volume', settled)]).then(() => 0);
    const delayMs = await this.#nextStep(volume, steps, nowMs);
    // A volume with claims keeps its queue, because a controller that starts on any node can fence a claim.
    const isIdle = steps.length === 0 && this.#quietAtMs <= nowMs && claims.length === 0;
    return isIdle ? undefined : Math.min(delayMs, claimDelayMs ?? Infinity);
  }

  #read(): { volume: Volume | undefined; claims: VolumeClaim[] } {
    const { store } = this.#deps;
    const claims = store.byKey('claim', 'volume', this.#volumeId);
    return {
      volume: store.get('volume', this.#volumeId),
      claims: claims.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    };
  }

  #nextTransition(volume: Volume | undefined, claims: readonly VolumeClaim[], nowMs: number) {
    const seenAtMs = new Map<string, number>();
    let action: StoreAction | undefined;
    let dueMs: number | undefined;
    for (const claim of claims) {
      const next = transitionOf(this.#deps.store, volume, claim);
      if (next?.kind === 'delayed') {
        const key = `${claim.id} ${claim.meta?.version}`;
        const sinceMs = this.#seenAtMs.get(key) ?? nowMs;
        seenAtMs.set(key, sinceMs);
        if (sinceMs + next.delayMs > nowMs) {
          dueMs = Math.min(dueMs ?? Infinity, sinceMs + next.delayMs);
          continue;
        }
      }
      if (next?.kind === 'remove') action ??= removeAction('claim', claim.id, claim.meta?.version);
      else if (next !== undefined) action ??= updateAction('claim', next.claim);
    }
    this.#seenAtMs = seenAtMs;
    return { action, dueMs };
  }

  /** Performs the first step that is due, so that a failing step does not block the others. */
  async #nextStep(volume: Volume, steps: readonly Step[], nowMs: number): Promise<number> {
    const { store, inTurn } = this.#deps;
    const keys = new Set(steps.map((step) => keyOfStep(volume, step)));
    this.#retries = new Map([...this.#retries].filter(([key]) => keys.has(key)));
    let dueMs = Infinity;
    for (const step of steps) {
      const key = keyOfStep(volume, step);
      const route = routeOf(store, volume, step);
      if (route.kind !== 'call') {
        // A driver that returns can be a new version, so its first call is immediate.
        this.#retries.delete(key);
        const isBlocked = route.kind === 'blocked';
        const effect = isBlocked ? failed(volume, step, route.problem) : completed(volume, step);
        if (await this.#commit(effect)) return 0;
        continue;
      }
      const { failures = 0, atMs = 0 } = this.#retries.get(key) ?? {};
      const startMs = Math.max(atMs, this.#quietAtMs);
      dueMs = Math.min(dueMs, startMs);
      // Another controller would create a second volume or snapshot while the first one is still working.
      const isCreation = step.kind === 'create' || step.kind === 'snapshot';
      const instance = route.controllers[isCreation ? 0 : failures % route.controllers.length];
      if (startMs > nowMs || instance === undefined) continue;
      const call = () => this.#call(volume, step, instance);
      if (step.kind === 'publish')
        await inTurn(`${volume.spec?.driver} ${step.claim.nodeId}`, call);
      else await call();
      return 0;
    }
    return dueMs - nowMs;
  }

  async #call(planned: Volume, step: Step, { node, driver }: Instance): Promise<void> {
    const { store, clock, controller, signal } = this.#deps;
    const key = keyOfStep(planned, step);
    const startMs = clock.monotonicMs();
    // The commit proves that no other leader was elected before `startMs`, from which the call's deadline counts.
    await this.#write(started(planned, step, true, driver.node?.topology)(store));
    const { volume, claims } = this.#read();
    const timeoutMs = Math.floor(startMs + CALL_TIMEOUT_MS - clock.monotonicMs());
    if (volume === undefined || timeoutMs <= 0) return;
    if (!stepsOf(volume, claims).some((other) => keyOfStep(volume, other) === key)) return;
    signal.throwIfAborted();
    const expiry = new AbortController();
    const call = { nodeId: node.id, volume, secrets: secretsOfVolume(store, volume), timeoutMs };
    const cancel = () => expiry.abort(signal.reason);
    signal.addEventListener('abort', cancel);
    const result = perform(controller, { ...call, signal: expiry.signal }, step);
    let effect: Effect | undefined;
    try {
      const ended = Promise.race([result, aborted(expiry.signal)]);
      if (!(await within(clock, timeoutMs, ended))) throw new Error('the call timed out');
      signal.throwIfAborted();
      effect = await result;
      // A snapshot that is not ready is polled by repeating the call.
      this.#postpone(key, false);
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof DriverError)) this.#quietAtMs = startMs + IN_FLIGHT_MS;
      await this.#recordFailure(volume, step, error);
    } finally {
      signal.removeEventListener('abort', cancel);
      expiry.abort();
    }
    if (effect !== undefined) await this.#commit(effect);
  }

  async #recordFailure(volume: Volume, step: Step, error: unknown): Promise<void> {
    const { store, log } = this.#deps;
    const status = error instanceof DriverError ? error.status : undefined;
    if (status === IN_PROGRESS) {
      // The step stays due, so the next call waits for its result again unless a more urgent step is pending.
      await this.#commit(failed(volume, step, ''));
      return;
    }
    const failure = classify(step, status, redact(messageOf(error), maskedValues(store, volume)));
    this.#postpone(keyOfStep(volume, step), failure.isPermanent);
    if (failure.isDone) {
      await this.#commit(completed(volume, step));
      return;
    }
    log.warn('a call to a CSI controller failed', { volume: volume.id, error: failure.problem });
    await this.#commit(failed(volume, step, failure.problem));
    if (failure.createdNothing) await this.#commit(started(volume, step, false));
  }

  #postpone(key: string, isPermanent: boolean): void {
    const { clock, random } = this.#deps;
    const failures = (this.#retries.get(key)?.failures ?? 0) + 1;
    const pauseMs = isPermanent ? Infinity : backoffMs(failures, RETRY_PAUSES, random);
    this.#retries.set(key, { failures, atMs: clock.monotonicMs() + pauseMs });
  }

  /** Writes an effect. Returns false if the effect changes nothing. */
  async #commit(effect: Effect): Promise<boolean> {
    let hasChanges = false;
    await retryConflicts(async () => {
      const actions = effect(this.#deps.store);
      if (actions.length === 0) return;
      hasChanges = true;
      await this.#write(actions);
    });
    return hasChanges;
  }

  async #write(actions: readonly StoreAction[]): Promise<void> {
    const { writer, signal } = this.#deps;
    signal.throwIfAborted();
    await writer.write(actions, signal);
  }
}
