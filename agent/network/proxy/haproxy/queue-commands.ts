// Reads the state of request queues from a worker, and converts policies to commands.

import type { QueuePolicy, QueueReading } from '../queue/types.ts';
import type { Layout } from './layout.ts';
import { arrivalsOf, increase } from './outcomes.ts';
import { ADMITTED_SCALE, NO_LIMIT, TAKE_QUEUE } from './queue-rules.ts';
import { parseMap, parseStickTable, type Run, type TableRow } from './runtime-api.ts';

/** A row of `show stat`. A backend's `queued` excludes the requests that a sticky cookie binds to a server. */
type Row = Readonly<{
  queued: number;
  active: number;
  limit: number;
  begun: number;
  responses: number;
  isEnabled: boolean;
}>;

type QueueStats = Readonly<{ backend: Row | undefined; servers: ReadonlyMap<string, Row> }>;

/** The counts of `left`, and of `slow SERVER` and `abandoned SERVER`. */
type QueueEvents = ReadonlyMap<string, number>;

/** The state of one backend. `policy` is its value in `Layout.policies`. */
export type Snapshot = QueueStats &
  Readonly<{ events: QueueEvents; held: TableRow | undefined; policy: string | undefined }>;

export async function readSnapshots(
  run: Run,
  layout: Layout,
  backends: readonly string[],
): Promise<Map<string, Snapshot>> {
  if (backends.length === 0) return new Map();
  const outputs = await run([
    ...backends.flatMap((backend) => [`show stat ${backend} 6 -1`, `${TAKE_QUEUE} ${backend}`]),
    'show table held',
    `show map ${layout.policies}`,
  ]);
  const policies = parseMap(outputs.pop() ?? '');
  const held = parseStickTable(outputs.pop() ?? '');
  return new Map(
    backends.map((backend, index) => [
      backend,
      {
        ...parseQueueStats(outputs[2 * index] ?? ''),
        events: parseQueueEvents(outputs[2 * index + 1] ?? ''),
        held: held.get(backend),
        policy: policies.get(backend),
      },
    ]),
  );
}

/** Parses the output of `show stat` for one backend and its servers. */
export function parseQueueStats(output: string): QueueStats {
  const servers = new Map<string, Row>();
  for (const line of output.split('\n')) {
    if (!/^b\d+,/.test(line)) continue;
    const columns = line.split(',', 45);
    servers.set(columns[1] ?? '', {
      queued: Number(columns[2]),
      active: Number(columns[4]),
      limit: Number(columns[6]),
      begun: Number(columns[7]),
      responses: columns.slice(39).reduce((sum, count) => sum + Number(count), 0),
      isEnabled: !columns[17]?.startsWith('MAINT'),
    });
  }
  const backend = servers.get('BACKEND');
  servers.delete('BACKEND');
  return { backend, servers };
}

/** Parses the output of `TAKE_QUEUE`. */
export function parseQueueEvents(output: string): QueueEvents {
  return new Map(
    Array.from(output.matchAll(/^(\d+) (.+)$/gm), ([, count, event = '']) => [
      event,
      Number(count),
    ]),
  );
}

/** Returns the number of requests that wait for a particular server. */
export function boundOf({ servers }: QueueStats): number {
  return servers.values().reduce((sum, { queued }) => sum + queued, 0);
}

export function readingOf(
  before: Snapshot,
  now: Snapshot,
  elapsedMs: number,
  backlogOf: (server: string) => number,
): QueueReading {
  const tasks = new Map(
    enabledServers(now).map(([name, { active, begun, responses }]) => [
      name,
      {
        active,
        sent: increase(before.servers.get(name)?.begun, begun),
        responses: increase(before.servers.get(name)?.responses, responses),
        slow: now.events.get(`slow ${name}`) ?? 0,
        abandoned: now.events.get(`abandoned ${name}`) ?? 0,
        backlog: backlogOf(name),
      },
    ]),
  );
  // A request stays in the table `held` after its release.
  const held = tasks.size === 0 ? (now.held?.current ?? 0) : 0;
  return {
    elapsedMs,
    arrived: arrivalsOf(
      increase(before.backend?.begun, now.backend?.begun ?? 0),
      before.held,
      now.held,
    ),
    waiting: (now.backend?.queued ?? 0) + boundOf(now) + held,
    left: now.events.get('left') ?? 0,
    tasks,
  };
}

/** The state that a backend should have. `sinceMs` is the wall-clock time from which the order's periods are counted. */
export type Wanted = Readonly<{
  /** The limit that applies without a policy. */
  baseLimit: number;
  policy: QueuePolicy | undefined;
  sinceMs: number;
}>;

export function limitOf({ baseLimit, policy }: Wanted, server: string): number {
  if (policy === undefined) return baseLimit;
  const limit = Math.floor(policy.limits.get(server) ?? policy.firstLimit);
  return limit >= 1 ? Math.min(limit, NO_LIMIT) : 1;
}

/** Returns the commands that change the backend from its snapshot to the wanted state. */
export function commandsFor(
  layout: Layout,
  backend: string,
  now: Snapshot,
  wanted: Wanted,
): string[] {
  const limits = enabledServers(now).flatMap(([name, row]) => {
    const limit = limitOf(wanted, name);
    // Threads of HAProxy 2.6 can leave a request in the queue although a server has become free. The command dequeues it.
    const isStuck = row.active < limit && row.queued + (now.backend?.queued ?? 0) > 0;
    return limit !== row.limit || isStuck ? `set maxconn server ${backend}/${name} ${limit}` : [];
  });
  const value = policyValue(wanted);
  if (value === now.policy) return limits;
  const entry = `map ${layout.policies} ${backend}`;
  // The worker lifts the limits of the backends in the map, so an entry must exist for as long as its limits.
  if (value === undefined) return [...limits, `del ${entry}`];
  return [`${now.policy === undefined ? 'add' : 'set'} ${entry} ${value}`, ...limits];
}

function policyValue({ policy, sinceMs }: Wanted): string | undefined {
  if (policy === undefined) return undefined;
  const { rejectedShare, rejectedUploads, isNewestFirst } = policy;
  const admitted = (rejected: number) =>
    Math.round((1 - Math.min(Math.max(rejected || 0, 0), 1)) * ADMITTED_SCALE);
  const uploads = rejectedUploads === undefined ? '' : `|${admitted(rejectedUploads)}`;
  return `${admitted(rejectedShare)}|${isNewestFirst ? Math.round(sinceMs) : ''}${uploads}`;
}

function enabledServers({ servers }: QueueStats): [string, Row][] {
  return [...servers].filter(([, { isEnabled }]) => isEnabled);
}
