import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { textData } from '../../model/secret-data.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { type AttemptDeps, attempt } from './attempt.ts';
import type { Message } from './messages/message.ts';
import type { Outcome } from './messages/outcome.ts';
import { Position } from './position.ts';
import { type AlertSinkSettings, parseAlertSink } from './settings.ts';

export type HeartbeatDeps = AttemptDeps & Readonly<{ consensus: Pick<Consensus, 'readBarrier'> }>;

/** Half of Uptime Kuma's default period, and below the five requests per minute that Healthchecks.io accepts. */
const INTERVAL_MS = 30_000;
/** The pause after the first of consecutive failures. */
const RETRY_MS = 5_000;
/** The request has no body. */
const PING: Message = { status: 'info', title: '', body: '' };

/** Requests the URL of an external monitor at a fixed interval. The monitor raises an alarm when the requests stop. */
export class Heartbeat {
  readonly #deps: HeartbeatDeps;
  readonly #settings: AlertSinkSettings;
  readonly #position: Position;
  #error: string;

  constructor(deps: HeartbeatDeps, config: Config) {
    this.#deps = deps;
    this.#settings = parseAlertSink(textData(config));
    this.#position = new Position(deps, config.id, 0);
    this.#error = this.#position.failure ?? '';
  }

  /** The error of the last request, or an empty string. */
  get error(): string {
    return this.#error;
  }

  /** Sends one heartbeat immediately. */
  test(signal: AbortSignal): Promise<Outcome> {
    return this.#beat(signal);
  }

  /** Sends heartbeats until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps;
    const persisting = this.#position.keep(signal);
    let previous = '';
    while (!signal.aborted) {
      const startMs = clock.monotonicMs();
      const { error, waitMs = 0 } = await this.#beat(signal);
      if (error !== previous && !signal.aborted) {
        if (error === '') log.info('heartbeats resumed');
        else log.warn('failed to send a heartbeat', { error });
      }
      const isFirstFailure = error !== '' && previous === '';
      const restMs = isFirstFailure ? RETRY_MS : startMs + INTERVAL_MS - clock.monotonicMs();
      previous = error;
      await sleepOrAbort(clock, Math.max(restMs, waitMs), signal);
    }
    await persisting;
  }

  async #beat(signal: AbortSignal): Promise<Outcome> {
    try {
      // A leader that has lost its quorum remains the leader for a while. The barrier requires a majority's response.
      await this.#deps.consensus.readBarrier(signal);
    } catch (error) {
      return { kind: 'retry', error: `cannot confirm the quorum: ${messageOf(error)}` };
    }
    const outcome = await attempt(this.#deps, this.#settings, PING, signal);
    if (signal.aborted) return outcome;
    this.#error = outcome.error;
    if (outcome.kind === 'sent') this.#position.recordSuccess();
    else this.#position.recordFailure(outcome.error, outcome.waitMs);
    return outcome;
  }
}
