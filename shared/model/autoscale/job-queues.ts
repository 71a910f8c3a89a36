// Describes where job queue libraries keep their jobs in Redis. Each description names the library's files that define it.

export const LIBRARY_NAMES = ['bullmq', 'celery', 'sidekiq'] as const;
export type LibraryName = (typeof LIBRARY_NAMES)[number];

/** The location of a value in a JSON document. */
export type FieldPath = readonly (string | number)[];

/** Keys that hold jobs in one state. */
export type JobStore = Readonly<{
  type: 'list' | 'zset' | 'hash';
  /** The keys, without the prefix. `{queue}` stands for each queue, and `{member}` for each member of `membersOf`. */
  keys: readonly string[];
  /** The key of a set. */
  membersOf?: string;
  /** Set if the jobs are running, so that they also count while the queue is paused. */
  isRunning?: true;
  /** Set if the score of a sorted set is the time at which a job is due. The score is Unix milliseconds times this factor. */
  scorePerMs?: number;
  /** The job's queue, if the keys are shared by all queues. */
  queueAt?: FieldPath;
  /** The job's Kombu exchange. Unless it is empty, the value at `queueAt` is a routing key, which the exchange maps to queues. */
  exchangeAt?: FieldPath;
  /** The time at which the job is due, in ISO 8601 format. A job without it is due. */
  dueAt?: FieldPath;
}>;

export type Library = Readonly<{
  title: string;
  defaultPrefix: string;
  /** Follows a prefix that is not empty. */
  separator: string;
  /** A hash field that exists while a queue is paused. Without a field, the key is a set of the paused queues. */
  pausedAt?: Readonly<{ key: string; field?: string }>;
  /** Shows that a queue exists while it has no jobs. */
  registry:
    | Readonly<{ type: 'keys'; suffixes: readonly string[] }>
    | Readonly<{ type: 'bindings' }>
    /** A set of the queues that have had a job, and a set of the processes, each of which lists its queues. */
    | Readonly<{ type: 'set'; key: string; processes: string }>;
  /** Set if a queue can have BullMQ's limits on its rate and its concurrency. */
  hasLimits?: true;
  /** Set if a worker can reserve more jobs than it runs. */
  hasPrefetch?: true;
  /** In the reverse order of a job's life, so that a job that advances during a reading is not counted twice. */
  stores: readonly JobStore[];
  /** Matches the keys that are typical of the library. */
  typicalKey: RegExp;
}>;

/** Kombu's default separator, and the one that Celery's manual configures for priorities. */
const CELERY_PRIORITY_KEYS = ['\x06\x16', ':'].flatMap((separator) =>
  [1, 2, 3, 4, 5, 6, 7, 8, 9].map((priority) => `{queue}${separator}${priority}`),
);

export const LIBRARIES: Readonly<Record<LibraryName, Library>> = {
  // classes/queue-keys.ts, and the scripts getCounts, getDelayedScore and pause.
  bullmq: {
    title: 'BullMQ',
    defaultPrefix: 'bull',
    separator: ':',
    pausedAt: { key: '{queue}:meta', field: 'paused' },
    // A producer creates `meta`, and a worker renews `stalled-check`.
    registry: { type: 'keys', suffixes: [':meta', ':id', ':stalled-check'] },
    hasLimits: true,
    stores: [
      { type: 'list', keys: ['{queue}:active'], isRunning: true },
      { type: 'list', keys: ['{queue}:wait'] },
      { type: 'zset', keys: ['{queue}:prioritized'] },
      { type: 'zset', keys: ['{queue}:delayed'], scorePerMs: 0x1000 },
    ],
    typicalKey: /^\{?bull\}?:.+:(wait|active|prioritized|delayed)$/,
  },
  // kombu/transport/redis.py and celery/app/amqp.py. A delayed job is an ordinary message, which a worker holds
  // unacknowledged until it is due, and returns to the list when it stops.
  celery: {
    title: 'Celery',
    defaultPrefix: '',
    separator: '',
    hasPrefetch: true,
    registry: { type: 'bindings' },
    stores: [
      {
        type: 'hash',
        keys: ['unacked'],
        queueAt: [2],
        exchangeAt: [1],
        dueAt: [0, 'headers', 'eta'],
      },
      { type: 'list', keys: ['{queue}', ...CELERY_PRIORITY_KEYS], dueAt: ['headers', 'eta'] },
    ],
    typicalKey: /^(celery|unacked)$/,
  },
  // lib/sidekiq/{client,scheduled,job_retry,launcher}.rb. Older versions name a process's hash `workers`.
  sidekiq: {
    title: 'Sidekiq',
    defaultPrefix: '',
    separator: ':',
    pausedAt: { key: 'paused' }, // only Sidekiq Pro pauses queues
    registry: { type: 'set', key: 'queues', processes: 'processes' },
    stores: [
      {
        type: 'hash',
        keys: ['{member}:work', '{member}:workers'],
        membersOf: 'processes',
        isRunning: true,
        queueAt: ['queue'],
      },
      { type: 'list', keys: ['queue:{queue}'] },
      { type: 'zset', keys: ['schedule', 'retry'], scorePerMs: 0.001, queueAt: ['queue'] },
    ],
    typicalKey: /^queue:[^:]+$/,
  },
};

/** Reports whether a metric counts the jobs of a library. */
export function isJobQueue({ kind }: Readonly<{ kind?: { $case: string } | undefined }>): boolean {
  return isLibraryKind(kind);
}

export function isLibraryKind<Kind extends { $case: string }>(
  kind: Kind | undefined,
): kind is Extract<Kind, { $case: LibraryName }> {
  return kind !== undefined && Object.hasOwn(LIBRARIES, kind.$case);
}

/** Reports whether a metric counts the jobs of a library whose workers take a job only when they can run it. */
export function lacksPrefetch({
  kind,
}: Readonly<{ kind?: { $case: string } | undefined }>): boolean {
  return LIBRARY_NAMES.some((name) => name === kind?.$case && !LIBRARIES[name].hasPrefetch);
}

/** Returns the distinct names in a comma-separated list. */
export function namesIn(list: string): string[] {
  return [...new Set(list.split(',').map((name) => name.trim()))].filter((name) => name !== '');
}

/** Returns the keys whose lengths a `redis-list` metric adds up. */
export function listKeys({
  key,
  keys = '',
}: Readonly<{ key: string; keys?: string | undefined }>): string[] {
  return [...new Set([key, ...namesIn(keys)])].filter((name) => name !== '');
}
