import { backoffMs } from '../../../shared/async/backoff.ts';
import { sleep, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import type { LeaderDeps } from '../../model/loop.ts';
import { WakeSignal } from '../../model/wake-signal.ts';
import { Backlog } from './backlog.ts';
import { isHistoryExpired } from './deliver.ts';
import { composeMessage, type Message, type Origin } from './messages/message.ts';
import type { Outcome } from './messages/outcome.ts';
import { MAX_BODY_BYTES } from './messages/services.ts';
import { Position } from './position.ts';
import { type AlertSinkSettings, parseAlertSink, secretsOf } from './settings.ts';
import type { SendMessage } from './sink.ts';

export type AlertDeliveryDeps = LeaderDeps & Readonly<{ sendMessage: SendMessage }>;

/**
 * Changes within this period become one message. It is also the minimum interval between messages, which meets the
 * limits of Slack (one per second) and ntfy (one per five seconds).
 */
const GATHER_MS = 5_000;
/** After a burst, a sink gets one message per interval. That is at most 250 per day, which is the limit of ntfy.sh. */
const STORM = { burst: 10, intervalMs: 360_000 };
const RETRY = { firstMs: 5_000, lastMs: 300_000 };
const REFUSED_RETRY_MS = 1_800_000;
/** The pauses before a mail is sent again to the recipients that the server deferred. */
const DEFERRED_RETRIES_MS = [300_000, 1_800_000];
/** Shorter than the timeout of the call that requests a test message. */
const RESPONSE_TIMEOUT_MS = 20_000;

/** Sends the beginning and the end of each alert to one alert sink. */
export class AlertDelivery {
  readonly #deps: AlertDeliveryDeps;
  readonly #settings: AlertSinkSettings;
  readonly #config: Config;
  readonly #hasWork = new WakeSignal();
  /** Ends the pause after a failure. */
  readonly #mayWork = new WakeSignal();
  readonly #deferred = new Set<Promise<void>>();
  #error = '';

  constructor(deps: AlertDeliveryDeps, config: Config) {
    this.#deps = deps;
    this.#config = config;
    this.#settings = parseAlertSink(config.spec?.data ?? new Uint8Array());
  }

  /** The error of the last attempt to send a message, or an empty string. */
  get error(): string {
    return this.#error;
  }

  get origin(): Origin {
    return {
      clusterId: this.#deps.store.cluster()?.id ?? '',
      sinkName: this.#config.spec?.name ?? '',
    };
  }

  /** Sends one message immediately, without retries. A success resumes a paused delivery. */
  async test(message: Message, signal: AbortSignal): Promise<Outcome> {
    const outcome = await this.#attempt(message, signal);
    if (outcome.kind === 'sent') this.#mayWork.notify();
    return outcome;
  }

  /** Delivers alerts until the signal aborts. */
  async run(outer: AbortSignal): Promise<void> {
    const { store } = this.#deps;
    const stop = new AbortController();
    const signal = AbortSignal.any([outer, stop.signal]);
    // The position 0 marks a sink that has not received the alerts that were active when it was added.
    const position = new Position(this.#deps, this.#config.id, 0);
    const backlog = new Backlog(store, position.index);
    if (position.index === 0) backlog.skipTo(store.index, false);
    const loops = [
      this.#read(backlog, position, signal),
      this.#send(backlog, position, signal),
      position.keep(signal),
    ];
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
  async #read(backlog: Backlog, position: Position, signal: AbortSignal): Promise<void> {
    const { store, log } = this.#deps;
    const secrets = secretsOf(this.#settings);
    const advance = (hasChanges: boolean) => {
      if (backlog.isDone) position.move(backlog.index, hasChanges);
      else this.#hasWork.notify();
    };
    while (!signal.aborted) {
      advance(false);
      try {
        for await (const batch of store.watch({ from: backlog.index, signal, needsTasks: false })) {
          backlog.add(batch);
          advance(batch.changes.some(({ table }) => table !== 'sink'));
          const hasNewSecret = batch.changes.some(
            ({ table, action, object }) =>
              table === 'secret' &&
              action === 'create' &&
              secrets.includes(object.spec?.name ?? ''),
          );
          if (hasNewSecret) this.#mayWork.notify();
        }
      } catch (error) {
        if (!isHistoryExpired(error)) throw error;
        log.warn('alerts may have been missed: they are no longer in the event history');
        backlog.skipTo(store.index, true);
      }
    }
  }

  async #send(backlog: Backlog, position: Position, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    const maxBytes = MAX_BODY_BYTES[this.#settings.target.kind];
    /** When the whole burst is available again. */
    let restedAtMs = clock.monotonicMs();
    for (let failures = 0; !signal.aborted; ) {
      if (backlog.isDone) {
        await this.#hasWork.wait(signal);
        continue;
      }
      const stormMs = restedAtMs - (STORM.burst - 1) * STORM.intervalMs - clock.monotonicMs();
      await sleep(clock, Math.max(GATHER_MS, stormMs), signal);
      // The write stops a leader that has lost its quorum, whose message the next leader would repeat. A leader that
      // cannot write for another reason, such as a full disk, still sends the message.
      if (!(await position.save(signal))) await sleep(clock, GATHER_MS, signal);
      const { index } = backlog;
      const report = backlog.take();
      const message = composeMessage(report, this.origin, maxBytes);
      this.#mayWork.clear();
      const outcome = await this.#attempt(message, signal);
      const { kind, error, deferred = [] } = outcome;
      if (kind === 'sent' || kind === 'rejected') {
        if (error !== '') log.error('an alert message was not accepted', { error });
        else if (failures > 0) log.info('alert delivery resumed', { failures });
        failures = 0;
        restedAtMs = Math.max(restedAtMs, clock.monotonicMs()) + STORM.intervalMs;
        backlog.settle();
        position.move(backlog.isDone ? backlog.index : index, true);
        await position.save(signal);
        if (deferred.length > 0) this.#retryDeferred(message, deferred, signal);
      } else {
        failures += 1;
        backlog.settle(report);
        log.warn('failed to send an alert message', { error, failures, outcome: kind });
      }
      await this.#pause(outcome, failures, signal);
    }
  }

  async #pause({ kind, waitMs = 0 }: Outcome, failures: number, signal: AbortSignal) {
    const { clock, random } = this.#deps;
    await sleep(clock, waitMs, signal);
    if (kind === 'revoked') return this.#mayWork.wait(signal);
    if (failures === 0) return;
    const pauseMs = kind === 'refused' ? REFUSED_RETRY_MS : backoffMs(failures, RETRY, random);
    const timer = clock.after(Math.max(0, pauseMs - waitMs), () => this.#mayWork.notify());
    await this.#mayWork.wait(signal);
    timer.cancel();
  }

  /** Retries in the background, so that one mailbox does not delay the others. `STORM` bounds the number of retries. */
  #retryDeferred(message: Message, recipients: readonly string[], signal: AbortSignal): void {
    const { clock, log } = this.#deps;
    const retry = async () => {
      let to = recipients;
      for (const pauseMs of DEFERRED_RETRIES_MS) {
        await sleepOrAbort(clock, pauseMs, signal);
        if (signal.aborted) return;
        const { kind, error, deferred = [] } = await this.#attempt(message, signal, to);
        if (error !== '') log.warn('failed to send an alert message again', { error });
        if (kind !== 'retry') to = deferred;
        if (to.length === 0) return;
      }
    };
    const running = retry().finally(() => this.#deferred.delete(running));
    this.#deferred.add(running);
  }

  /** Never rejects. `to` replaces the recipients of a mail. */
  async #attempt(message: Message, signal: AbortSignal, to?: readonly string[]): Promise<Outcome> {
    const { clock, sendMessage } = this.#deps;
    const { target } = this.#settings;
    const settings =
      target.kind === 'email' && to
        ? { ...this.#settings, target: { ...target, to } }
        : this.#settings;
    const timeout = new AbortController();
    const timer = clock.after(RESPONSE_TIMEOUT_MS, () =>
      timeout.abort(
        new ShoalError('deadline-exceeded', `no response within ${RESPONSE_TIMEOUT_MS / 1000} s`),
      ),
    );
    const outcome = await sendMessage(settings, message, AbortSignal.any([signal, timeout.signal]))
      .catch((error): Outcome => ({ kind: 'retry', error: messageOf(error) }))
      .finally(() => timer.cancel());
    if (!signal.aborted) this.#error = outcome.error;
    return outcome;
  }
}
