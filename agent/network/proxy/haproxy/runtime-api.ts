// Commands of HAProxy's runtime API, and the parsers of their output.

import { ShoalError } from '../../../../shared/errors.ts';
import { SERVER_OPTIONS } from './backend-rules.ts';
import type { Layout } from './layout.ts';
import { limitOptions, NO_LIMIT } from './queue-rules.ts';
import { backendOf, type Change, MAPS, Tables } from './tables.ts';

/** Connects to HAProxy's sockets. */
export interface Sockets {
  /** Runs commands on one connection and returns the output of each. */
  run(path: string, commands: readonly string[]): Promise<string[]>;
  /** Opens a connection that stays with one worker, even after a reload has passed the socket on. */
  open(path: string): Session;
  /** Runs one command on the master's or the worker's socket, and returns its output. */
  ask(path: string, command: string, timeoutMs?: number): Promise<string>;
  /** Reports whether a process listens on the socket. */
  accepts(path: string): Promise<boolean>;
  /** Runs a command whose output does not end. Returns a function that disconnects without calling `onClose`. */
  follow(
    path: string,
    command: string,
    onOutput: (text: string) => void,
    onClose: () => void,
  ): () => void;
}

export type Run = (commands: readonly string[]) => Promise<string[]>;

/** Calls of `run` must not overlap. */
export type Session = Readonly<{ run: Run; close(): void }>;

/** The state of a running worker. */
export type WorkerState = Readonly<{
  /** Lists the enabled servers, and has no users. */
  tables: Tables;
  /** Servers that were removed, but cannot be deleted until their connections close. */
  disabled: Set<string>;
  /** The contents of `Layout.loaded`. */
  loaded: ReadonlyMap<string, string>;
  /** Paths of the certificates in use. */
  certificates: Set<string>;
  /** Counts what has been removed from the worker since its state was read. */
  removed: { certificates: number };
}>;

/** `known` has the tables that a new worker has loaded. Its maps are then not read, which takes long if they are large. */
export async function readWorker(
  run: Run,
  layout: Layout,
  desired?: Tables,
  known?: Tables,
): Promise<WorkerState> {
  const [loaded = '', servers = '', certificates = '', ...maps] = await run([
    `show map ${layout.loaded}`,
    'show servers state',
    `show ssl crt-list ${layout.certificateList}`,
    ...(known ? [] : MAPS.map((name) => `show map ${layout.map(name)}`)),
  ]);
  const tables = known ?? new Tables();
  for (const [index, name] of MAPS.entries()) {
    for (const [key, value] of parseMap(maps[index] ?? '')) tables.of(name).set(key, value);
  }
  const disabled = new Set<string>();
  for (const [, backend = '', , name, , , adminState, weight] of rowsOf(servers)) {
    if (!/^b\d+$/.test(backend)) continue;
    const key = `${backend}/${name}`;
    // A server's name is a hash of its address, so the address need not be compared.
    if (adminState === '0' && weight !== '0')
      tables.of('servers').set(key, desired?.of('servers').get(key) ?? '');
    else disabled.add(key);
  }
  const paths = rowsOf(certificates).map(([path = '']) => path);
  return {
    tables,
    disabled,
    loaded: parseMap(loaded),
    certificates: new Set(paths),
    removed: { certificates: 0 },
  };
}

/**
 * Applies changes in an order in which every request finds a consistent route and a server. `limitOf` returns the limit
 * of a new server whose backend has a queue.
 */
export async function applyChanges(
  run: Run,
  layout: Layout,
  worker: WorkerState,
  changes: readonly Change[],
  limitOf: (key: string) => number | undefined,
): Promise<void> {
  const byTable = Map.groupBy(changes, ({ table }) => table);
  const servers = byTable.get('servers') ?? [];
  const added = servers.filter(({ from }) => from === undefined);
  const removed = servers.filter(({ to }) => to === undefined);
  const writes: string[] = [];
  const deletions: string[][] = [];
  for (const name of MAPS) {
    const target = `map ${layout.map(name)}`;
    const deleted: string[] = [];
    for (const { key, from, to } of byTable.get(name) ?? []) {
      if (to === undefined) deleted.push(`del ${target} ${key}`);
      else writes.push(`${from === undefined ? 'add' : 'set'} ${target} ${key} ${to}`);
    }
    deletions.unshift(deleted);
  }
  await expectSuccess(run, [
    ...added.flatMap(({ key, to = '' }) => enableCommands(worker, key, to, limitOf(key))),
    ...writes,
    ...deletions.flat(),
  ]);
  // The second round trip lets requests that have just chosen a backend also choose a server.
  // HAProxy 2.6 keeps the queue of a backend without servers, even for the backend's next route. A server that refuses
  // connections takes those requests, which then get status 503.
  const sinks = emptiedQueues(worker, added, removed).map((backend) => `${backend}/sink`);
  const disabled = new Set([...removed.map(({ key }) => key), ...sinks]);
  await expectSuccess(run, [
    ...sinks.flatMap((key) => enableCommands(worker, key, `unix@${layout.absentSocket}`, NO_LIMIT)),
    ...Array.from(disabled, (key) => `disable server ${key}`),
  ]);
  for (const key of disabled) worker.disabled.add(key);
  for (const change of changes) worker.tables.record(change);
}

function enableCommands(
  { disabled, tables }: WorkerState,
  key: string,
  target: string,
  limit: number | undefined,
): string[] {
  const exists = disabled.delete(key) || tables.of('servers').has(key);
  const add = `add server ${key} ${target} ${SERVER_OPTIONS}`;
  if (!exists && limit === undefined) return [add, `enable server ${key}`];
  const setLimit = `set maxconn server ${key} ${limit ?? NO_LIMIT}`;
  // The waiting requests that `enable server` takes do not count towards the limit. With the weight 0, it takes none.
  return [
    ...(exists ? [`set weight ${key} 0`, setLimit] : [`${add}${limitOptions(limit)} weight 0`]),
    `enable server ${key}`,
    `set weight ${key} 1`,
    setLimit,
  ];
}

/** Returns the backends that have a queue and lose their last server. */
function emptiedQueues(
  { tables }: WorkerState,
  added: readonly Change[],
  removed: readonly Change[],
): string[] {
  const keys = new Set(removed.map(({ key }) => key));
  const backends = new Set(
    [...keys].map(backendOf).filter((each) => tables.of('queues').has(each)),
  );
  if (backends.size === 0) return [];
  for (const key of [...tables.of('servers').keys(), ...added.map((change) => change.key)]) {
    if (!keys.has(key)) backends.delete(backendOf(key));
  }
  return [...backends];
}

/** Deletes the disabled servers that have no connections. */
export async function deleteIdleServers(run: Run, { disabled }: WorkerState): Promise<void> {
  const keys = [...disabled];
  const outputs = await run(keys.map((key) => `del server ${key}`));
  for (const [index, key] of keys.entries()) {
    if (outputs[index]?.includes('Server deleted')) disabled.delete(key);
  }
}

export async function expectSuccess(run: Run, commands: readonly string[]): Promise<void> {
  const outputs = await run(commands);
  const index = outputs.findIndex((output) => !/^(New server registered\.)?$/.test(output));
  if (index >= 0) {
    throw new ShoalError('internal', `HAProxy rejected "${commands[index]}": ${outputs[index]}`);
  }
}

export function parseMap(output: string): Map<string, string> {
  const rows = rowsOf(output).filter(([id]) => id?.startsWith('0x'));
  return new Map(rows.map(([, key = '', value = '']) => [key, value]));
}

/** `marked` counts the released requests in the table `held`, and the static files in `activity`. */
export type TableRow = Readonly<{
  total: number;
  current: number;
  failures: number;
  marked: number;
}>;

/** Parses the output of `show table`. */
export function parseStickTable(output: string): Map<string, TableRow> {
  const rows = output.matchAll(
    / key=(\S+) .*?(?: gpc0=(\d+))? conn_cnt=(\d+)(?: conn_cur=(\d+))?(?: http_fail_cnt=(\d+))?/g,
  );
  return new Map(
    Array.from(rows, ([, key = '', marked = 0, total, current = 0, failures = 0]) => [
      key,
      {
        total: Number(total),
        current: Number(current),
        failures: Number(failures),
        marked: Number(marked),
      },
    ]),
  );
}

export type BackendCounters = Readonly<{
  current: number;
  begun: number;
  /** Requests that wait for any server, and those that the queue has rejected. */
  queued: number;
  shed: number;
  /** Finished requests with a status, and those with a 3xx, 4xx or 5xx status. */
  responses: number;
  redirects: number;
  clientErrors: number;
  serverErrors: number;
  /** Requests that ended without a status, because either side closed its connection. */
  unanswered: number;
  /** Both count connections that a task broke, also after a complete response, and some of them twice. */
  taskAborts: number;
  responseErrors: number;
}>;

/** Parses the output of `show stat`. The positions of its columns are the same in all versions. */
export function parseStats(output: string): Map<string, BackendCounters> {
  const counters = new Map<string, BackendCounters>();
  for (const line of output.split('\n')) {
    if (!/^b\d+,BACKEND,/.test(line)) continue;
    const columns = line.split(',', 51);
    // The responses of the classes 1xx to 5xx.
    const responses = columns.slice(39, 44).map(Number);
    counters.set(columns[0] ?? '', {
      responses: responses.reduce((sum, count) => sum + count, 0),
      redirects: responses[2] ?? 0,
      clientErrors: responses[3] ?? 0,
      serverErrors: responses[4] ?? 0,
      unanswered: Number(columns[44]),
      taskAborts: Number(columns[50]),
      responseErrors: Number(columns[14]),
      current: Number(columns[4]),
      begun: Number(columns[7]),
      queued: Number(columns[2]),
      shed: Number(columns[10]),
    });
  }
  return counters;
}

export type ServerCounters = Readonly<{ current: number; begun: number; responses: number }>;

/**
 * Returns the counters of all servers that share a backend with one of `keys`, by their key in the table `servers`. Unlike
 * a backend, a server counts a response when its headers arrive.
 */
export async function readServerCounters(
  run: Run,
  keys: readonly string[],
): Promise<Map<string, ServerCounters>> {
  const backends = new Set(keys.map(backendOf));
  const outputs = await run(Array.from(backends, (backend) => `show stat ${backend} 4 -1`));
  const counters = new Map<string, ServerCounters>();
  for (const line of outputs.flatMap((output) => output.split('\n'))) {
    if (!/^b\d+,/.test(line)) continue;
    const columns = line.split(',', 45);
    counters.set(`${columns[0]}/${columns[1]}`, {
      current: Number(columns[4]),
      begun: Number(columns[7]),
      responses: columns.slice(39).reduce((sum, count) => sum + Number(count), 0),
    });
  }
  return counters;
}

export type Misses = {
  /** Responses of a task with the status 429 or 503. */
  rejected: number;
  /** Requests that no task answered, and that HAProxy counts as responses with the status 400. */
  unserved: number;
  abandoned: Readonly<{ bucket: number; clientGroup: number; count: number }>[];
};

/** Parses the output of `TAKE_MISSES`. A worker with older rules lacks the command, and has no misses. */
export function parseMisses(output: string): Map<string, Misses> {
  const all = new Map<string, Misses>();
  const rows = output.matchAll(/^(\d+) (b\d+) (?:(rejected|unserved)|abandoned (\d+) (\d+))$/gm);
  for (const [, count, backend = '', kind, bucket, group] of rows) {
    const misses = all.get(backend) ?? { rejected: 0, unserved: 0, abandoned: [] };
    all.set(backend, misses);
    if (kind === 'rejected' || kind === 'unserved') misses[kind] = Number(count);
    else
      misses.abandoned.push({
        bucket: Number(bucket),
        clientGroup: Number(group),
        count: Number(count),
      });
  }
  return all;
}

export type Processes = Readonly<{
  reloads: number;
  failures: number;
  worker: string;
  oldWorkers: string[];
}>;

/** Parses the master's `show proc`. Returns undefined if it lists no worker. */
export function parseProcesses(output: string): Processes | undefined {
  const [current = '', old = ''] = output.split('# old workers');
  const workersOf = (text: string) => rowsOf(text).filter(([, type]) => type === 'worker');
  const master = rowsOf(current).find(([, type]) => type === 'master');
  const failures = Number(/\[failed: (\d+)/.exec(current)?.[1] ?? 0);
  const oldestFirst = workersOf(old).sort((a, b) => Number(b[2]) - Number(a[2]));
  const oldWorkers = oldestFirst.map(([pid = '']) => pid);
  // After a failed reload, version 3.2 lists the worker that continues as an old one.
  const worker = workersOf(current)[0]?.[0] ?? (failures > 0 ? oldWorkers.pop() : undefined);
  if (master === undefined || worker === undefined) return undefined;
  return { reloads: Number(master[2]), failures, worker, oldWorkers };
}

function rowsOf(output: string): string[][] {
  return output
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => line.trim().split(/\s+/));
}
