import type { Clock } from '../../../../shared/clock.ts';
import type { ProxySample, RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';
import type { HeldConnections } from '../../model/types.ts';
import { ACTIVITY_EXPIRY_MS } from './config.ts';
import type { BackendUse } from './desired-state.ts';
import { TAKE_MISSES } from './miss-rules.ts';
import {
  arrivalsOf,
  increase,
  matchEvents,
  NONE_TIMED,
  outcomesOf,
  type TimedResponses,
} from './outcomes.ts';
import type { QueueWindow } from './queue-loop.ts';
import {
  type BackendCounters,
  type Misses,
  parseMisses,
  parseStats,
  parseStickTable,
  type Run,
  type TableRow,
} from './runtime-api.ts';
import type { HaproxyVersion } from './version.ts';

const ALL_BACKENDS = 'show stat -1 2 -1';
/** From this number of active backends, one command for all backends is cheaper than one for each. */
const MANY_BACKENDS = 256;
const REMINDER_MS = 1000;

/** The events of a backend that a reading could not yet match with HAProxy's counters. */
type Spare = Readonly<{ faults: number; unserved: number; rejected: number }>;

/** Converts a worker's counters to samples. It reads only the backends that had requests recently. */
export class Meter {
  readonly #clock: Clock;
  readonly #useOf: (backend: string) => BackendUse | undefined;
  readonly #version: () => HaproxyVersion | undefined;
  #counters = new Map<string, BackendCounters>();
  #activity = new Map<string, TableRow>();
  /** The backends that had requests in progress at the previous reading, and the numbers of these requests. */
  #inProgress = new Map<string, number>();
  readonly #spare = new Map<string, Spare>();
  #unreported = new Map<string, RouteSample>();
  #held = new Map<string, { seen: number; total: number; atMs: number }>();
  #heldRows = new Map<string, TableRow>();
  /** The requests that wait for each backend, and those that its queue has rejected since the previous sample. */
  #queued = new Map<string, Readonly<{ sample: RouteSample; waiting: number; rejected: number }>>();
  #sampledAtMs: number;

  constructor(
    clock: Clock,
    useOf: (backend: string) => BackendUse | undefined,
    version: () => HaproxyVersion | undefined,
  ) {
    this.#version = version;
    this.#clock = clock;
    this.#useOf = useOf;
    this.#sampledAtMs = clock.monotonicMs();
  }

  /** Whether the last reading found held requests, or `heldRequests` has totals that it must expire. */
  get hasHeld(): boolean {
    return this.#heldRows.size > 0 || this.#held.size > 0;
  }

  /** Continues with a worker whose counters start at zero. */
  reset(): void {
    this.#counters.clear();
    this.#activity.clear();
    this.#spare.clear();
    this.#heldRows.clear();
    for (const held of this.#held.values()) held.seen = 0;
  }

  /** Continues with a worker that has been running, and ignores its earlier requests. */
  async adopt(run: Run): Promise<void> {
    const [stats = '', activity = '', held = ''] = await run([
      ALL_BACKENDS,
      'show table activity',
      'show table held',
      TAKE_MISSES,
    ]);
    this.#counters = parseStats(stats);
    this.#activity = parseStickTable(activity);
    this.#heldRows = parseStickTable(held);
    for (const [backend, { current }] of this.#counters) {
      if (current > 0) this.#inProgress.set(backend, current);
    }
  }

  /** Reads the counters. The next sample includes the result. Returns the backends with new or waiting requests. */
  async read(run: Run): Promise<string[]> {
    const [activityOutput = '', heldOutput = ''] = await run([
      'show table activity',
      'show table held',
    ]);
    const activity = parseStickTable(activityOutput);
    const held = parseStickTable(heldOutput);
    const active = new Set(
      [...activity.keys(), ...held.keys(), ...this.#inProgress.keys()].filter((key) =>
        /^b\d+$/.test(key),
      ),
    );
    const hasGap = this.#clock.monotonicMs() - this.#sampledAtMs > ACTIVITY_EXPIRY_MS / 2;
    const stats =
      hasGap || active.size >= MANY_BACKENDS
        ? [ALL_BACKENDS]
        : Array.from(active, (backend) => `show stat ${backend} 2 -1`);
    const outputs = await run(stats.length > 0 ? [...stats, TAKE_MISSES] : []);
    const misses = parseMisses(outputs.pop() ?? '');
    for (const [backend, { abandoned }] of misses) this.#addAbandoned(backend, abandoned);

    const timed = this.#readLatencies(activity);
    const inProgress = new Map<string, number>();
    const busy: string[] = [];
    const measured = new Set<RouteSample>();
    for (const [backend, now] of parseStats(outputs.join('\n'))) {
      const before = this.#counters.get(backend);
      this.#counters.set(backend, now);
      const holding = this.#useOf(backend)?.isHolding ? (held.get(backend)?.current ?? 0) : 0;
      const current = now.current + holding;
      if (current > 0) inProgress.set(backend, current);
      const { requests, errors, rejected } = this.#outcomesOf(
        backend,
        before,
        now,
        timed.get(backend),
        misses.get(backend),
      );
      const concurrent = (current + (this.#inProgress.get(backend) ?? 0)) / 2;
      const begun = increase(before?.begun, now.begun);
      const unanswered = begun - requests;
      const arrived = arrivalsOf(begun, this.#heldRows.get(backend), held.get(backend));
      const sample = requests + concurrent + arrived > 0 ? this.#sampleOf(backend) : undefined;
      if (sample === undefined) continue;
      const waiting = now.queued + holding;
      const shed = (this.#queued.get(backend)?.rejected ?? 0) + increase(before?.shed, now.shed);
      this.#queued.set(backend, { sample, waiting, rejected: shed });
      if (arrived + waiting > 0) busy.push(backend);
      sample.arrived = (sample.arrived ?? 0) + arrived;
      sample.requests += requests;
      sample.errors += errors;
      if (rejected > 0) sample.rejected = (sample.rejected ?? 0) + rejected;
      const inconclusive =
        increase(before?.redirects, now.redirects) +
        increase(before?.clientErrors, now.clientErrors);
      if (inconclusive > 0 && requests > 0)
        sample.inconclusive = (sample.inconclusive ?? 0) + inconclusive;
      // A route's WebSockets can have a second backend. An earlier reading of the same sample is outdated.
      sample.concurrent = concurrent + (measured.has(sample) ? sample.concurrent : 0);
      measured.add(sample);
      if (unanswered > 0 && current > 0) sample.unanswered = (sample.unanswered ?? 0) + unanswered;
    }
    this.#inProgress = inProgress;
    this.#heldRows = held;
    return busy;
  }

  #outcomesOf(
    backend: string,
    before: BackendCounters | undefined,
    now: BackendCounters,
    timed: TimedResponses | undefined,
    misses: Misses | undefined,
  ): { requests: number; errors: number; rejected: number } {
    const earlier = this.#spare.get(backend);
    const clientErrors = increase(before?.clientErrors, now.clientErrors);
    const unserved = matchEvents(clientErrors, misses?.unserved, earlier?.unserved);
    const { requests, errors, spareFaults } = outcomesOf(
      this.#version(),
      before,
      now,
      timed,
      earlier?.faults,
      unserved.matched,
    );
    const rejected = matchEvents(requests, misses?.rejected, earlier?.rejected);
    const spare = { faults: spareFaults, unserved: unserved.spare, rejected: rejected.spare };
    if (Object.values(spare).some((count) => count > 0)) this.#spare.set(backend, spare);
    else this.#spare.delete(backend);
    return { requests, errors, rejected: rejected.matched };
  }

  #addAbandoned(backend: string, abandoned: Misses['abandoned']): void {
    const sample = abandoned.length > 0 ? this.#sampleOf(backend) : undefined;
    if (sample === undefined) return;
    sample.abandoned ??= { waitCounts: [], clientCounts: [] };
    for (const { bucket, clientGroup, count } of abandoned) {
      addAt(sample.abandoned.waitCounts, bucket, count);
      addAt(sample.abandoned.clientCounts, clientGroup, count);
    }
  }

  /** Adds the latencies to the samples, and returns the timed responses of each backend. */
  #readLatencies(activity: Map<string, TableRow>): Map<string, TimedResponses> {
    const timed = new Map<string, TimedResponses>();
    for (const [key, { total, failures, marked }] of activity) {
      const [backend = '', bucket] = key.split('/');
      const index = Number(bucket);
      if (!(index < LATENCY_BOUNDS_MS.length)) continue;
      const before = this.#activity.get(key);
      const count = increase(before?.total, total);
      const sum = timed.get(backend) ?? NONE_TIMED;
      timed.set(backend, {
        count: sum.count + count,
        broken: sum.broken + increase(before?.failures, failures),
      });
      const sample = count > 0 ? this.#sampleOf(backend) : undefined;
      if (sample === undefined) continue;
      addAt(sample.latencyCounts, index, count);
      const staticFiles = Math.min(count, increase(before?.marked, marked));
      if (staticFiles > 0) sample.staticFiles = (sample.staticFiles ?? 0) + staticFiles;
    }
    this.#activity = activity;
    return timed;
  }

  /** `queues` has the backends that had a limit since the previous sample. */
  takeSample(queues: ReadonlyMap<string, QueueWindow>): ProxySample {
    for (const [backend, { isSaturated, bound }] of queues) {
      const counts = this.#queued.get(backend);
      if (counts === undefined) continue;
      const { sample, waiting, rejected } = counts;
      sample.queue = { waiting: waiting + bound, rejected, isSaturated };
    }
    this.#queued = new Map();
    const nowMs = this.#clock.monotonicMs();
    const sample = {
      windowMs: Math.round(nowMs - this.#sampledAtMs),
      routes: [...this.#unreported.values()],
    };
    this.#sampledAtMs = nowMs;
    this.#unreported = new Map();
    return sample;
  }

  /** A total also grows once a second while requests wait, like a retransmitted SYN, in case a report was lost. */
  async heldRequests(run: Run): Promise<HeldConnections[]> {
    const [output = ''] = await run(['show table held']);
    const nowMs = this.#clock.monotonicMs();
    const previous = this.#held;
    this.#held = new Map();
    return [...parseStickTable(output)].flatMap(([backend, { total, current }]) => {
      const use = this.#useOf(backend);
      if (use === undefined) return [];
      const held = previous.get(backend) ?? { seen: 0, total: 0, atMs: nowMs };
      const isOverdue = use.isHolding && current > 0 && nowMs - held.atMs >= REMINDER_MS;
      const added = increase(held.seen, total) || Number(isOverdue);
      const next = { seen: total, total: held.total + added, atMs: added > 0 ? nowMs : held.atMs };
      this.#held.set(backend, next);
      return {
        key: `http/${use.serviceId}/${use.route}`,
        serviceId: use.serviceId,
        total: next.total,
      };
    });
  }

  #sampleOf(backend: string): RouteSample | undefined {
    const use = this.#useOf(backend);
    if (use === undefined) return undefined;
    const { serviceId, route, canary } = use;
    const key = `${serviceId}/${route}/${canary}`;
    const sample = this.#unreported.get(key) ?? {
      serviceId,
      route,
      canary,
      arrived: 0,
      requests: 0,
      errors: 0,
      concurrent: 0,
      latencyCounts: [],
    };
    this.#unreported.set(key, sample);
    return sample;
  }
}

function addAt(counts: number[], index: number, count: number): void {
  while (counts.length <= index) counts.push(0);
  counts[index] = (counts[index] ?? 0) + count;
}
