import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type {
  AccessEntryJson,
  AccessLogLineJson,
  AccessWarningJson,
} from '../../../shared/docker/api/access-log.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { withDeadline } from '../engine/routes/common.ts';
import type { NodeLog } from './node-route.ts';
import { type AccessQuery, entryFilter } from './query.ts';
import { byTime, type DropRecord, isDrop, later, mergeByTime, timeText } from './records.ts';

export type LogNode = Readonly<{
  id: string;
  name: string;
  /** Whether the node should run a proxy. Other nodes can have entries from the past, but their failures are not reported. */
  isProxy: boolean;
  /** Undefined if the node is down. */
  log: NodeLog | undefined;
}>;

/** The nodes to read, and the services that the user is allowed to read. */
export type Targets = Readonly<{ nodes: readonly LogNode[]; serviceIds: string[] | undefined }>;

export type ClusterReaderDeps = Readonly<{
  /** Returns the current targets, or undefined if the managers are unavailable. Throws if the user has lost access. */
  refresh(signal: AbortSignal): Promise<Targets | undefined>;
  clock: Clock;
}>;

const NODE_TIMEOUT_MS = 10_000;
/** While following, an entry waits for this long to twice as long for earlier entries of other nodes. */
const SORT_WINDOW_MS = 400;
const REFRESH_MS = 2_000;
const RETRY_MS = 1_000;
/** While this many entries wait for the client, the nodes are not read. */
const MAX_PENDING = 20_000;
const TOO_OLD = 'the node runs an older version of Shoal: upgrade it';

/** Merges the access logs of the nodes for one client. */
export class ClusterReader {
  readonly #deps: ClusterReaderDeps;
  readonly #query: AccessQuery;
  /** The time up to which each node's log has been read. */
  readonly #cursors = new Map<string, string>();
  readonly #failed = new Set<string>();
  readonly #warnings: AccessWarningJson[] = [];
  #targets: Targets;
  #pending: AccessEntryJson[] = [];

  constructor(deps: ClusterReaderDeps, query: AccessQuery, targets: Targets) {
    this.#deps = deps;
    this.#query = query;
    this.#targets = targets;
  }

  async *read(signal: AbortSignal): AsyncGenerator<readonly AccessLogLineJson[]> {
    const { tail, after, follow } = this.#query;
    const start = timeText(BigInt(Math.floor(this.#deps.clock.now())) * 1_000_000n);
    const history = { ...this.#query, follow: false };
    let last: AccessEntryJson[] = [];
    const sources = this.#targets.nodes.map((node) => this.#entries(node, history, signal));
    for await (const entries of mergeByTime(sources)) {
      if (tail === undefined) yield entries;
      else if (tail > 0) last = [...last, ...entries].slice(-tail);
    }
    yield [...last, ...this.#warnings.splice(0)];
    if (follow) yield* this.#follow(tail === undefined ? after : later(after, start), signal);
  }

  /** `start` is where the log of a node begins that has not been read yet. */
  async *#follow(start: string, signal: AbortSignal): AsyncGenerator<AccessLogLineJson[]> {
    const stop = new AbortController();
    const active = AbortSignal.any([signal, stop.signal]);
    this.#supervise(start, active).catch((error: unknown) => stop.abort(error));
    try {
      for (let bound = ''; ; ) {
        await sleepOrAbort(this.#deps.clock, SORT_WINDOW_MS, active);
        active.throwIfAborted();
        const sorted = this.#pending.sort(byTime);
        const due = sorted.splice(0, sorted.findLastIndex(({ Time }) => Time <= bound) + 1);
        bound = sorted.at(-1)?.Time ?? '';
        yield [...due.filter(this.#scopeFilter()), ...this.#warnings.splice(0)];
      }
    } finally {
      stop.abort();
    }
  }

  /** Keeps one stream per node open, and restarts them all when the user's services change. */
  async #supervise(start: string, signal: AbortSignal): Promise<void> {
    const { clock, refresh } = this.#deps;
    const streams = new Map<string, Promise<void>>();
    let scope = new AbortController();
    while (!signal.aborted) {
      const active = AbortSignal.any([signal, scope.signal]);
      for (const { id } of this.#targets.nodes) {
        if (streams.has(id)) continue;
        streams.set(
          id,
          this.#followNode(id, start, active).finally(() => streams.delete(id)),
        );
      }
      await sleepOrAbort(clock, REFRESH_MS, signal);
      const before = this.#targets;
      this.#targets = (await refresh(signal)) ?? before;
      if (sameValue(before.serviceIds, this.#targets.serviceIds)) continue;
      scope.abort();
      await Promise.all(streams.values());
      scope = new AbortController();
    }
  }

  async #followNode(id: string, start: string, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    while (!signal.aborted) {
      const node = this.#targets.nodes.find((each) => each.id === id);
      if (node === undefined) return;
      const after = later(this.#cursors.get(id) ?? start, this.#query.after);
      const query = { ...this.#query, after, tail: undefined };
      for await (const entries of this.#entries(node, query, signal)) {
        for (const entry of entries) if (entry.Time > this.#query.after) this.#pending.push(entry);
        while (this.#pending.length >= MAX_PENDING && !signal.aborted) {
          await sleepOrAbort(clock, SORT_WINDOW_MS / 4, signal);
        }
      }
      await sleepOrAbort(clock, RETRY_MS, signal);
    }
  }

  /** Yields a node's entries, and converts its lost lines and its failure to warnings. */
  async *#entries(
    node: LogNode,
    query: AccessQuery,
    signal: AbortSignal,
  ): AsyncGenerator<AccessEntryJson[]> {
    const stop = new AbortController();
    const active = AbortSignal.any([signal, stop.signal]);
    const advance = (time: string) =>
      this.#cursors.set(node.id, later(this.#cursors.get(node.id) ?? '', time));
    const isInScope = this.#scopeFilter();
    const records = node.log?.read({ ...query, serviceIds: this.#targets.serviceIds }, active);
    try {
      if (records === undefined) throw new Error('the node is down');
      for (;;) {
        const next = await withDeadline(this.#deps.clock, NODE_TIMEOUT_MS, active, () =>
          records.next(),
        );
        if (this.#failed.delete(node.id))
          this.#warn(`the access log of node ${node.name} is available again`);
        if (next.done) return void advance(next.value);
        const entries: AccessEntryJson[] = [];
        for (const record of next.value) {
          advance(record.Time);
          if (isDrop(record)) {
            this.#warn(dropText(node.name, record));
          } else if (isInScope(record)) entries.push({ ...record, Node: node.name });
        }
        yield entries;
      }
    } catch (error) {
      if (signal.aborted || !node.isProxy || this.#failed.has(node.id)) return;
      this.#failed.add(node.id);
      const reason = isShoalError(error, 'unimplemented') ? TOO_OLD : messageOf(error);
      this.#warnings.push({
        Warning: `cannot read the access log of node ${node.name}: ${reason}`,
        Incomplete: true,
      });
    } finally {
      stop.abort();
      // A stalled read finishes later, and its outcome no longer matters.
      records?.return('').catch(() => undefined);
    }
  }

  #scopeFilter(): (entry: AccessEntryJson) => boolean {
    return entryFilter({ filters: {}, serviceIds: this.#targets.serviceIds });
  }

  #warn(text: string): void {
    if (this.#warnings.length < MAX_PENDING) this.#warnings.push({ Warning: text });
  }
}

function dropText(node: string, { Dropped, Time }: DropRecord): string {
  return Dropped === 0
    ? `node ${node} removed lines of its access log before they were read`
    : `node ${node} dropped ${Dropped} lines of its access log before ${Time}`;
}
