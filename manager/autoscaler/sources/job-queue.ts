// Counts the jobs of a library from its description in shared/model/autoscale/job-queues.ts. Only reads are sent.

import type { Clock } from '../../../shared/clock.ts';
import type { JobQueueMetric } from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  type FieldPath,
  type JobStore,
  type Library,
  namesIn,
} from '../../../shared/model/autoscale/job-queues.ts';
import type { RedisCall } from '../../integrations/outbound/io/redis.ts';
import { fetchJobs, HashJobs, type Jobs, listOf, MAX_FETCHED_JOBS, rangeOf } from './job-pages.ts';
import { bindingsOf, routedTo } from './kombu-bindings.ts';
import { BullmqLimits, type Demand } from './queue-limits.ts';
import { MAX_PROCESSES, QueueSearch } from './queue-search.ts';
import type { Measurement } from './readings.ts';
import { count, ifAvailable, parsed, strings } from './redis.ts';

/** A delayed job wakes a worker this long before it is due. Sidekiq first polls up to 15 s after its own start. */
export const WAKE_AHEAD_MS = 30_000;
/** Maximum number of exchanges whose bindings one reading fetches. */
const MAX_EXCHANGES = 50;

/** `needsWorker` is set if a job is due soon, or if a job that was not fetched can be due. */
type Tally = Readonly<{ due: number; needsWorker: boolean }>;
const NONE: Tally = { due: 0, needsWorker: false };

/** `queue` is undefined if all queues share the key. */
type QueueKey = Readonly<{ key: string; queue: string | undefined }>;
type KeyTally = Tally & QueueKey & Readonly<{ store: JobStore }>;

type Query = Readonly<{ call: RedisCall; queues: readonly string[]; nowMs: number }>;

/** The progress of a scan of a hash that is too large for one reading. */
type Sweep = {
  cursor: string;
  hasSeenAll: boolean;
  /** The due times of the jobs that were due or due soon when they were fetched, by field. */
  readonly dueMs: Map<string, number>;
};

/** Counts the jobs of one metric. The counter keeps what a single reading cannot show, such as a reached rate limit. */
export class JobCounter {
  readonly #library: Library;
  readonly #prefix: string;
  readonly #queues: readonly string[];
  readonly #search: QueueSearch;
  readonly #limits: ReadonlyMap<string, BullmqLimits>;
  #sweep: Sweep | undefined;

  constructor(library: Library, metric: Pick<JobQueueMetric, 'queues' | 'prefix'>) {
    const given = metric.prefix || library.defaultPrefix;
    this.#library = library;
    this.#prefix = given === '' ? '' : given + library.separator;
    this.#queues = namesIn(metric.queues);
    this.#search = new QueueSearch(library, this.#prefix, this.#queues);
    const limited = library.hasLimits ? this.#queues : [];
    this.#limits = new Map(limited.map((name) => [name, new BullmqLimits(this.#prefix + name)]));
  }

  /**
   * Returns the number of jobs that wait, are due or are running, without those that a limit holds back. Jobs that are due
   * soon raise 0 to 1 and add nothing otherwise, because a steady flow of delayed jobs would be mistaken for a backlog.
   */
  async measure(call: RedisCall, clock: Pick<Clock, 'now' | 'monotonicMs'>): Promise<Measurement> {
    const tallies = await this.#tallies(call, clock.now());
    const demands = await Promise.all(
      [...Map.groupBy(tallies, ({ queue }) => queue)].map(
        ([queue = '', ofQueue]): Promise<Demand> | Demand => {
          const [all, running] = [dueIn(ofQueue), runningIn(ofQueue)];
          const backlog = { waiting: all - running, running };
          const limits = this.#limits.get(queue);
          return (
            limits?.demand(call, backlog, clock.monotonicMs()) ?? { certain: all, possible: all }
          );
        },
      ),
    );
    const possible = demands.reduce((sum, each) => sum + each.possible, 0);
    const uncertain = demands.reduce((sum, each) => sum + each.possible - each.certain, 0);
    const held = dueIn(tallies) - possible;
    const running = demands.some((each) => each.isRateLimited) && { running: runningIn(tallies) };
    const maxFreeWorkers = this.#library.hasPrefetch && (await freeWorkers(call, tallies));
    const absent = await this.#search.absent(call);
    return {
      value: Math.max(possible, tallies.some(({ needsWorker }) => needsWorker) ? 1 : 0),
      ...(maxFreeWorkers !== undefined && { maxFreeWorkers }),
      ...(held > 0 && { held }),
      ...(uncertain > 0 && { uncertain: { jobs: uncertain, ...running } }),
      ...(absent && { absent: absent.map((queue) => `queue ${queue}`) }),
    };
  }

  async #tallies(call: RedisCall, nowMs: number): Promise<KeyTally[]> {
    const unpaused = await this.#unpausedQueues(call);
    const tallies: KeyTally[] = [];
    for (const store of this.#library.stores) {
      const query = { call, queues: store.isRunning ? this.#queues : unpaused, nowMs };
      const ofStore = (await this.#keysOf(query, store)).map(async (at) => ({
        ...(await this.#tally(query, store, at)),
        ...at,
        store,
      }));
      tallies.push(...(await Promise.all(ofStore)));
    }
    return tallies;
  }

  async #unpausedQueues(call: RedisCall): Promise<readonly string[]> {
    const { pausedAt } = this.#library;
    if (pausedAt === undefined) return this.#queues;
    const { key, field } = pausedAt;
    if (field === undefined) {
      const reply = await ifAvailable(call('SMEMBERS', this.#prefix + key));
      const paused = strings(reply ?? [], 'SMEMBERS');
      return this.#queues.filter((queue) => !paused.includes(queue));
    }
    const isPaused = async (queue: string) =>
      count(await call('HEXISTS', this.#prefix + filled(key, queue), field), 'HEXISTS') > 0;
    const paused = await Promise.all(this.#queues.map(isPaused));
    return this.#queues.filter((_, index) => !paused[index]);
  }

  async #keysOf({ call, queues }: Query, store: JobStore): Promise<QueueKey[]> {
    const members = store.membersOf && (await call('SMEMBERS', this.#prefix + store.membersOf));
    const names = members ? strings(members, 'SMEMBERS').slice(0, MAX_PROCESSES) : queues;
    const owners = new Map(
      names.flatMap((name) => store.keys.map((key) => [this.#prefix + filled(key, name), name])),
    );
    return [...owners].map(([key, name]) => ({ key, queue: store.queueAt ? undefined : name }));
  }

  async #tally(query: Query, store: JobStore, { key, queue }: QueueKey): Promise<Tally> {
    const { call, nowMs } = query;
    const { type, scorePerMs } = store;
    const inspect = (jobs: Jobs) => this.#inspect(query, store, jobs, queue);
    if (type === 'list') return await inspect(listOf(call, key));
    if (type === 'hash')
      return await (store.dueAt
        ? this.#sweepHash(query, store, key)
        : inspect(new HashJobs(call, key)));
    if (scorePerMs === undefined) return await inspect(rangeOf(call, key, '-inf', '+inf'));
    const [now, soon] = [nowMs * scorePerMs, (nowMs + WAKE_AHEAD_MS) * scorePerMs];
    const due = await inspect(rangeOf(call, key, '-inf', `${now}`));
    if (due.due > 0) return due;
    const next = await inspect(rangeOf(call, key, `(${now}`, `${soon}`));
    return { due: 0, needsWorker: due.needsWorker || next.needsWorker || next.due > 0 };
  }

  /** Counts the jobs. Their content is fetched only if it determines their queue or their time. */
  async #inspect(
    query: Query,
    store: JobStore,
    jobs: Jobs,
    queue: string | undefined,
  ): Promise<Tally> {
    const length = await jobs.length();
    if (length === 0) return NONE;
    if (queue !== undefined) this.#search.found(queue);
    if (store.queueAt === undefined && store.dueAt === undefined)
      return { due: length, needsWorker: false };
    const { texts, isPartial } = await fetchJobs(jobs, length);
    return tallyOf(await this.#dueTimes(query, store, texts), isPartial && length, query.nowMs);
  }

  /**
   * Counts a hash that holds running and delayed jobs. A sample would miss a few running jobs among thousands of delayed
   * ones. Each reading therefore continues the scan of the previous one, and checks whether the earlier finds still exist.
   */
  async #sweepHash(query: Query, store: JobStore, key: string): Promise<Tally> {
    const { call, nowMs } = query;
    const sweep = this.#sweep ?? {
      cursor: '0',
      hasSeenAll: false,
      dueMs: new Map<string, number>(),
    };
    const jobs = new HashJobs(call, key, sweep.cursor);
    const length = await jobs.length();
    const { texts, isPartial } = length > 0 ? await fetchJobs(jobs, length) : { texts: [] };
    const times = await this.#dueTimes(query, store, texts);
    if (length === 0 || (sweep.cursor === '0' && !isPartial)) {
      this.#sweep = undefined;
      return tallyOf(times, false, nowMs);
    }
    const checks = [...sweep.dueMs.keys()].map(async (field) => {
      if (count(await call('HEXISTS', key, field), 'HEXISTS') === 0) sweep.dueMs.delete(field);
    });
    await Promise.all(checks);
    for (const [index, dueMs] of times.entries()) {
      if (dueMs <= nowMs + WAKE_AHEAD_MS && sweep.dueMs.size < MAX_FETCHED_JOBS)
        sweep.dueMs.set(jobs.fields[index] ?? '', dueMs);
    }
    const hasSeenAll = sweep.hasSeenAll || jobs.cursor === '0';
    this.#sweep = { ...sweep, cursor: jobs.cursor, hasSeenAll };
    const { due } = tallyOf([...sweep.dueMs.values()], false, nowMs);
    const isExact = hasSeenAll && sweep.dueMs.size < MAX_FETCHED_JOBS;
    return {
      due: Math.max(due, isExact ? 0 : tallyOf(times, length, nowMs).due),
      needsWorker: true,
    };
  }

  /** Returns the time at which each job is due, which is infinite for a job of another queue. */
  async #dueTimes(
    { call, queues }: Query,
    { queueAt, exchangeAt, dueAt }: JobStore,
    texts: readonly string[],
  ): Promise<number[]> {
    const jobs = texts.map(parsed);
    const exchangeOf = (job: unknown) => (exchangeAt && fieldAt(job, exchangeAt)) ?? '';
    const exchanges = [...new Set(jobs.map(exchangeOf))].filter((name) => name !== '');
    const bindings = new Map(
      await Promise.all(
        exchanges
          .slice(0, MAX_EXCHANGES)
          .map(async (name) => [name, await bindingsOf(call, this.#prefix, name)] as const),
      ),
    );
    const routes = new Map<string, readonly string[]>();
    const isCounted = (exchange: string, name: string) => {
      const route = JSON.stringify([exchange, name]);
      const own =
        routes.get(route) ??
        routedTo(bindings.get(exchange) ?? [], name).filter((queue) => queues.includes(queue));
      routes.set(route, own);
      for (const queue of own) this.#search.found(queue);
      return own.length > 0;
    };
    return jobs.map((job) =>
      queueAt === undefined || isCounted(exchangeOf(job), fieldAt(job, queueAt) ?? '')
        ? (dueAt && Date.parse(String(fieldAt(job, dueAt)))) || 0
        : Number.POSITIVE_INFINITY,
    );
  }
}

/** Returns the maximum number of workers that are waiting for a job, or undefined if it is unknown or there is no job. */
async function freeWorkers(
  call: RedisCall,
  tallies: readonly KeyTally[],
): Promise<number | undefined> {
  if (dueIn(tallies) === 0) return undefined;
  // A free worker waits with BRPOP, so it takes a job from a list immediately.
  if (tallies.some(({ store, due }) => store.type === 'list' && due > 0)) return 0;
  const info = await ifAvailable(call('INFO', 'clients'));
  const [, blocked] = /^blocked_clients:(\d+)/m.exec(String(info)) ?? [];
  return blocked === undefined ? undefined : Number(blocked);
}

/** Counts due times. If they are a sample of `total` jobs, the count is extrapolated. */
function tallyOf(timesMs: readonly number[], total: number | false, nowMs: number): Tally {
  const due = timesMs.filter((dueMs) => dueMs <= nowMs).length;
  return {
    due: total === false ? due : Math.round((due * total) / Math.max(1, timesMs.length)),
    needsWorker: total !== false || timesMs.some((dueMs) => dueMs <= nowMs + WAKE_AHEAD_MS),
  };
}

function dueIn(tallies: readonly KeyTally[]): number {
  return tallies.reduce((sum, { due }) => sum + due, 0);
}

function runningIn(tallies: readonly KeyTally[]): number {
  return dueIn(tallies.filter(({ store }) => store.isRunning));
}

function filled(key: string, name: string): string {
  return key.replace(/\{(queue|member)\}/, () => name);
}

/** Returns the string at a path, or undefined if there is none. */
function fieldAt(document: unknown, path: FieldPath): string | undefined {
  let value = document;
  for (const step of path)
    value = typeof value === 'object' && value !== null ? Reflect.get(value, step) : undefined;
  return typeof value === 'string' ? value : undefined;
}
