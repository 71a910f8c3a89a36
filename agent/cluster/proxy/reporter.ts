import { alignedMs, type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { Log } from '../../../shared/log.ts';
import type { HttpProxy } from '../../network/proxy/types.ts';
import { newConnections } from '../load-metrics/held-connections.ts';
import type { UnresponsiveTasks } from './unresponsive-tasks.ts';

const PERIOD_MS = 1_000;
/** A proxy is idle after this many empty samples in a row. They cover the leader's longest window of traffic. */
const IDLE_SAMPLES = 70;
/** An idle proxy sends only one of this many samples. The leader considers a proxy silent after 10 s. */
const IDLE_STRIDE = 3;
/** Minimum interval between samples. The rates of a shorter window would be random. */
const MIN_WINDOW_MS = 250;
/** Minimum interval between reports of held requests. The first request is reported without delay. */
const HELD_INTERVAL_MS = 20;
/** Number of consecutive failed samples after which the proxy counts as broken. A restart takes less time. */
const MAX_FAILURES = 3;

export type ProxyReporterDeps = Readonly<{
  proxy: Pick<HttpProxy, 'sample' | 'taskCounters' | 'heldRequests'>;
  unresponsive: Pick<UnresponsiveTasks, 'observe' | 'reportable'>;
  isRunning(): boolean;
  send(samples: TaskSamples): void;
  /** Called for each sample with requests. */
  onTraffic(): void;
  /** Called when the proxy has stopped responding. */
  onBroken(error: unknown): void;
  clock: Clock;
  log: Log;
}>;

/**
 * Sends a proxy's measurements to the managers once a second, and its held and waiting requests immediately. An idle
 * proxy omits most of its empty samples, because each one would wake a manager and the leader.
 */
export class ProxyReporter {
  readonly #deps: ProxyReporterDeps;
  readonly #closing = new AbortController();
  readonly #sampling: Promise<void>;
  #reporting: Promise<void> | undefined;
  #hasUnreported = false;
  /** Aborted to take the next sample early. */
  #early = new AbortController();
  #totals: ReadonlyMap<string, number> = new Map();

  constructor(deps: ProxyReporterDeps) {
    this.#deps = deps;
    this.#sampling = this.#sampleAll();
  }

  /** Reports the requests that the proxy has started to hold. */
  reportHeld(): void {
    this.#hasUnreported = true;
    this.#reporting ??= this.#reportAllHeld();
  }

  /** Sends the next sample early, because requests have started to wait in a queue. */
  reportWaiting(): void {
    this.#early.abort();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#early.abort();
    await Promise.all([this.#sampling, this.#reporting]);
  }

  async #sampleAll(): Promise<void> {
    const { proxy, unresponsive, isRunning, send, onTraffic, onBroken, clock } = this.#deps;
    let failures = 0;
    let emptySamples = IDLE_SAMPLES - 1;
    let sampledAtMs = Number.NEGATIVE_INFINITY;
    let dueMs = clock.monotonicMs() + alignedMs(clock, PERIOD_MS);
    let unobserved: RouteSample[] = [];
    while (await this.#awaitSample(dueMs, sampledAtMs + MIN_WINDOW_MS)) {
      const isEarly = this.#early.signal.aborted && clock.monotonicMs() < dueMs;
      this.#early = new AbortController();
      sampledAtMs = clock.monotonicMs();
      try {
        if (!isRunning()) throw new ShoalError('unavailable', 'the process has exited');
        const sample = await proxy.sample();
        if (sample.routes.length > 0) onTraffic();
        const taskIds = unresponsive.reportable();
        const avoided = taskIds.length > 0 && { unresponsive: { taskIds } };
        emptySamples = sample.routes.length > 0 || avoided ? 0 : emptySamples + 1;
        if (Math.max(0, emptySamples - IDLE_SAMPLES) % IDLE_STRIDE === 0)
          send({ samples: [], knocks: [], proxy: { ...sample, ...avoided } });
        unobserved = unobserved.concat(sample.routes);
        // A task is a suspect if it is silent between two observations, so early samples must not shorten that time.
        if (!isEarly) await unresponsive.observe(unobserved.splice(0), proxy);
        failures = 0;
      } catch (error) {
        failures += 1;
        if (failures % MAX_FAILURES === 0) onBroken(error);
      }
      if (!isEarly) dueMs = clock.monotonicMs() + alignedMs(clock, PERIOD_MS);
    }
  }

  /** Waits until `dueMs` or a request for an early sample, but at least until `earliestMs`. Returns false after `close`. */
  async #awaitSample(dueMs: number, earliestMs: number): Promise<boolean> {
    const { clock } = this.#deps;
    if (this.#closing.signal.aborted) return false;
    await sleepOrAbort(clock, Math.max(0, dueMs - clock.monotonicMs()), this.#early.signal);
    const remainingMs = earliestMs - clock.monotonicMs();
    return remainingMs > 0 ? this.#pause(remainingMs) : !this.#closing.signal.aborted;
  }

  async #reportAllHeld(): Promise<void> {
    const { proxy, send, log } = this.#deps;
    do {
      this.#hasUnreported = false;
      try {
        const { totals, knocks } = newConnections(this.#totals, await proxy.heldRequests());
        this.#totals = totals;
        if (knocks.length === 0) continue;
        send({ samples: [], knocks });
      } catch (error) {
        log.debug('cannot read the held requests of the HTTP proxy', { error: messageOf(error) });
      }
      await this.#pause(HELD_INTERVAL_MS);
    } while (this.#hasUnreported && !this.#closing.signal.aborted);
    this.#reporting = undefined;
  }

  /** Returns false if the reporter was closed. */
  async #pause(delayMs: number): Promise<boolean> {
    await sleepOrAbort(this.#deps.clock, delayMs, this.#closing.signal);
    return !this.#closing.signal.aborted;
  }
}
