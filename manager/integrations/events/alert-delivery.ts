import { backoffMs } from '../../../shared/async/backoff.ts';
import { sleep, sleepOrAbort } from '../../../shared/clock.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { textData } from '../../model/secret-data.ts';
import { isCritical } from './alert-changes.ts';
import { type AttemptDeps, attempt } from './attempt.ts';
import { Backlog } from './backlog.ts';
import { isHistoryExpired } from './deliver.ts';
import {
  composeMessage,
  type Message,
  type Origin,
  probeMessage,
  testMessage,
} from './messages/message.ts';
import type { Outcome } from './messages/outcome.ts';
import { MAX_BODY_BYTES } from './messages/services.ts';
import { MessageBudget, repeatInMs } from './pace.ts';
import { Position } from './position.ts';
import { type AlertSinkSettings, parseAlertSink, secretsOf } from './settings.ts';

/**
 * Changes within this period become one message. It is also the minimum interval between messages, which meets the
 * limits of Slack (one per second) and ntfy (one per five seconds).
 */
const GATHER_MS = 5_000;
const RETRY = { firstMs: 5_000, lastMs: 300_000 };
/** The pauses after the service has refused the sink or a message, which usually needs an administrator. */
const REFUSED_RETRY = { firstMs: 30_000, lastMs: 1_800_000 };
/** The pauses before a mail is sent again to the recipients that the server deferred. */
const DEFERRED_RETRIES_MS = [300_000, 1_800_000];

/** Sends the beginning and the end of each alert to one alert sink, and repeats the critical alerts daily. */
export class AlertDelivery {
  readonly #deps: AttemptDeps;
  readonly #settings: AlertSinkSettings;
  readonly #config: Config;
  readonly #maxBytes: number;
  readonly #position: Position;
  readonly #backlog: Backlog;
  readonly #budget = new MessageBudget();
  readonly #hasWork = new WakeSignal();
  /** Ends the pause after a failure. */
  readonly #mayWork = new WakeSignal();
  readonly #deferred = new Set<Promise<void>>();
  #error: string;

  constructor(deps: AttemptDeps, config: Config) {
    this.#deps = deps;
    this.#config = config;
    this.#settings = parseAlertSink(textData(config));
    // The position 0 marks a sink that has not received the alerts that were active when it was added.
    this.#position = new Position(deps, config.id, 0);
    const { filter, target } = this.#settings;
    if (target.kind === 'heartbeat') throw new TypeError('a heartbeat URL receives no alerts');
    this.#maxBytes = MAX_BODY_BYTES[target.kind];
    this.#backlog = new Backlog(deps.store, { id: config.id, filter }, this.#position.index);
    this.#error = this.#position.failure ?? '';
  }

  /** The error of the last attempt to send a message, or an empty string. */
  get error(): string {
    return this.#error;
  }

  /** Sends a test message immediately, without retries. A success resumes a paused delivery. */
  async test(signal: AbortSignal): Promise<Outcome> {
    const outcome = await this.#attempt(testMessage(this.#origin()), signal);
    if (outcome.kind === 'sent') this.#mayWork.notify();
    else this.#hasWork.notify();
    return outcome;
  }

  /** Delivers alerts until the signal aborts. */
  async run(outer: AbortSignal): Promise<void> {
    const stop = new AbortController();
    const signal = AbortSignal.any([outer, stop.signal]);
    if (this.#position.index === 0) this.#backlog.skipTo(this.#deps.store.index, false);
    const loops = [this.#read(signal), this.#send(signal), this.#position.keep(signal)];
    try {
      await Promise.all(loops);
    } catch (error) {
      if (!outer.aborted) throw error;
    } finally {
      stop.abort();
      await Promise.allSettled([...loops, ...this.#deferred]);
    }
  }

  /** Follows the store. It never waits for the sink, so that an outage does not exhaust the store's history. */
  async #read(signal: AbortSignal): Promise<void> {
    const { store, log } = this.#deps;
    const backlog = this.#backlog;
    const secrets = secretsOf(this.#settings);
    const { deployments } = this.#settings.filter;
    const advance = (hasChanges: boolean) => {
      if (backlog.isDone) this.#position.move(backlog.index, hasChanges);
    };
    while (!signal.aborted) {
      advance(false);
      this.#hasWork.notify();
      try {
        for await (const batch of store.watch({ from: backlog.index, signal, needsTasks: false })) {
          const hasCritical = backlog.add(batch).some(({ alert }) => isCritical(alert));
          advance(batch.changes.some(({ table }) => table !== 'sink'));
          const canAdd = (table: string) =>
            table === 'alert' || (deployments && table === 'release');
          if (batch.changes.some(({ table }) => canAdd(table))) this.#hasWork.notify();
          const hasNewSecret = batch.changes.some(
            ({ table, action, object }) =>
              table === 'secret' &&
              action === 'create' &&
              secrets.includes(object.spec?.name ?? ''),
          );
          if (hasCritical || hasNewSecret) this.#mayWork.notify();
        }
      } catch (error) {
        if (!isHistoryExpired(error)) throw error;
        log.warn('alerts may have been missed: they are no longer in the event history');
        backlog.skipTo(store.index, true);
      }
    }
  }

  async #send(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    const [backlog, position] = [this.#backlog, this.#position];
    for (let failures = 0; !signal.aborted; ) {
      await this.#waitUntilDue(signal);
      await sleep(clock, GATHER_MS, signal);
      // The write stops a leader that has lost its quorum, whose message the next leader would repeat. A leader that
      // cannot write for another reason, such as a full disk, still sends the message.
      if (!(await position.save(signal))) await sleep(clock, GATHER_MS, signal);
      // A test message can have succeeded in the meantime.
      if (!position.hasFailed && backlog.isDone) continue;
      if (!position.hasFailed) failures = 0;
      this.#mayWork.clear();
      const outcome = await this.#sendBacklog(signal);
      const { kind, error } = outcome;
      if (kind === 'sent' && failures > 0) log.info('alert delivery resumed', { failures });
      failures = kind === 'sent' ? 0 : failures + 1;
      if (error !== '')
        log.warn('failed to send an alert message', { error, failures, outcome: kind });
      await this.#pause(outcome, failures, signal);
    }
  }

  /** Waits until there is something to send and the budget allows a message. A sink that has failed is always due. */
  async #waitUntilDue(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const backlog = this.#backlog;
    for (;;) {
      signal.throwIfAborted();
      let waitMs = this.#repeatInMs();
      if (waitMs <= 0) {
        backlog.repeatCritical();
        waitMs = Number.POSITIVE_INFINITY;
      }
      if (!backlog.isDone || this.#position.hasFailed) {
        const isOrdinary = backlog.hasAlerts || this.#position.hasFailed;
        const urgency = backlog.hasCritical ? 'critical' : isOrdinary ? 'ordinary' : 'deployment';
        waitMs = Math.min(waitMs, this.#budget.waitMs(urgency, clock.monotonicMs()) - GATHER_MS);
      }
      if (waitMs <= 0) return;
      await this.#waitFor(this.#hasWork, waitMs, signal);
    }
  }

  #repeatInMs(): number {
    const addedAtMs = this.#config.meta?.createdAtMs ?? 0;
    const beganAtMs = this.#backlog
      .active()
      .filter(isCritical)
      .map(({ meta }) => Math.max(addedAtMs, meta?.createdAtMs ?? 0));
    return repeatInMs(beganAtMs, this.#position.repeatedAtMs, this.#deps.clock.now());
  }

  /** Sends the backlog as one message. Without a backlog, the message checks whether a failed sink works again. */
  async #sendBacklog(signal: AbortSignal): Promise<Outcome> {
    const [backlog, position] = [this.#backlog, this.#position];
    const { index, isDone } = backlog;
    const report = backlog.take();
    const message = isDone
      ? probeMessage(this.#origin())
      : composeMessage(report, this.#origin(), this.#maxBytes);
    const outcome = await this.#attempt(message, signal);
    const { kind, deferred = [] } = outcome;
    if (kind !== 'sent' && kind !== 'rejected') {
      backlog.settle(report);
      return outcome;
    }
    this.#budget.spend(this.#deps.clock.monotonicMs());
    backlog.settle();
    if (report.notices.some(({ change }) => change === 'repeat')) position.recordRepetition();
    position.move(backlog.isDone ? backlog.index : index, true);
    await position.save(signal);
    if (deferred.length > 0) this.#retryDeferred(message, deferred, signal);
    return outcome;
  }

  async #pause({ kind, waitMs = 0 }: Outcome, failures: number, signal: AbortSignal) {
    const { clock, random } = this.#deps;
    await sleep(clock, waitMs, signal);
    if (failures === 0) return;
    const pauseMs = backoffMs(failures, kind === 'retry' ? RETRY : REFUSED_RETRY, random);
    await this.#waitFor(this.#mayWork, Math.max(0, pauseMs - waitMs), signal);
  }

  async #waitFor(wakeup: WakeSignal, maxMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const timer = Number.isFinite(maxMs) ? clock.after(maxMs, () => wakeup.notify()) : undefined;
    await wakeup.wait(signal);
    timer?.cancel();
  }

  /** Retries in the background, so that one mailbox does not delay the others. The budget bounds the number of retries. */
  #retryDeferred(message: Message, recipients: readonly string[], signal: AbortSignal): void {
    const { clock, log } = this.#deps;
    const { target } = this.#settings;
    if (target.kind !== 'email') return;
    const retry = async () => {
      let to = recipients;
      for (const pauseMs of DEFERRED_RETRIES_MS) {
        await sleepOrAbort(clock, pauseMs, signal);
        if (signal.aborted) return;
        const settings = { ...this.#settings, target: { ...target, to } };
        const { kind, error, deferred = [] } = await attempt(this.#deps, settings, message, signal);
        if (!signal.aborted) this.#error = error;
        if (error !== '') log.warn('failed to send an alert message again', { error });
        if (kind !== 'retry') to = deferred;
        if (to.length === 0) return;
      }
    };
    const running = retry().finally(() => this.#deferred.delete(running));
    this.#deferred.add(running);
  }

  /** Sends a message to all recipients, and records the outcome as the state of the sink. Never rejects. */
  async #attempt(message: Message, signal: AbortSignal): Promise<Outcome> {
    const outcome = await attempt(this.#deps, this.#settings, message, signal);
    if (signal.aborted) return outcome;
    this.#error = outcome.error;
    if (outcome.kind === 'sent') this.#position.recordSuccess();
    else this.#position.recordFailure(outcome.error, outcome.waitMs);
    return outcome;
  }

  #origin(): Origin {
    return {
      clusterId: this.#deps.store.cluster()?.id ?? '',
      sinkName: this.#config.spec?.name ?? '',
    };
  }
}
