import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { LogWarningJson } from '../../../shared/docker/api/merged-log.ts';
import { messageOf } from '../../../shared/errors.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { withDeadline } from '../engine/routes/common.ts';
import type { NodeLog } from './node-route.ts';
import { byTime, later, mergeByTime, type Timed, timeTextOfMs } from './order.ts';
import type { LogRange } from './range.ts';
import { TAIL_TOO_LARGE, Tail } from './tail.ts';

export type LogNode<Q, R> = Readonly<{
  id: string;
  name: string;
  /** Whether the result is incomplete without this node. The failures of other nodes are not reported. */
  isRequired: boolean;
  /** Undefined if the node is down. */
  log: NodeLog<Q, R> | undefined;
}>;

/** The nodes to read, and the fields of the query that limit it to what the user is allowed to read. */
export type Targets<Q, R> = Readonly<{ nodes: readonly LogNode<Q, R>[]; scope: Partial<Q> }>;

/** The meaning of a node's record. */
export type Decoded<E> = Readonly<{
  entry?: E;
  warning?: LogWarningJson;
  /** A time after which another request can continue without a loss. */
  readUntil?: string;
}>;

/** A kind of log, with the queries Q, the records R that nodes send, and the entries E that clients receive. */
export type LogKind<Q, R, E> = Readonly<{
  /** Completes "cannot read ... of node h1". */
  subject: string;
  verb: 'is' | 'are';
  /** Returns the decoder for one response of a node. */
  decoder(node: Readonly<{ id: string; name: string }>): (record: R) => Decoded<E>;
  /** Returns the test of whether the user of a query is allowed to read an entry. */
  scopeFilter(query: Q): (entry: E) => boolean;
  /** Returns the approximate memory of an entry. */
  bytesOf(entry: E): number;
}>;

export type ClusterReaderDeps<Q, R, E> = Readonly<{
  kind: LogKind<Q, R, E>;
  /** Returns the current targets, or undefined if the managers are unavailable. Throws if the user has lost access. */
  refresh(signal: AbortSignal): Promise<Targets<Q, R> | undefined>;
  clock: Clock;
}>;

const NODE_TIMEOUT_MS = 10_000;
/** While following, an entry waits for this long to twice as long for earlier entries of other nodes. */
const SORT_WINDOW_MS = 400;
const REFRESH_MS = 2_000;
const RETRY_MS = 1_000;
/** While entries of this size wait for the client, the nodes are not read. */
const MAX_PENDING_BYTES = 16 << 20;
const MAX_WARNINGS = 20_000;

/** Merges the logs of the nodes for one client. */
export class ClusterReader<Q extends LogRange, R, E extends Timed> {
  readonly #deps: ClusterReaderDeps<Q, R, E>;
  readonly #query: Q;
  /** The time up to which each node's log has been read. */
  readonly #cursors = new Map<string, string>();
  readonly #failed = new Set<string>();
  readonly #warnings: LogWarningJson[] = [];
  readonly #pending: E[] = [];
  #pendingBytes = 0;
  #targets: Targets<Q, R>;

  constructor(deps: ClusterReaderDeps<Q, R, E>, query: Q, targets: Targets<Q, R>) {
    this.#deps = deps;
    this.#query = query;
    this.#targets = targets;
  }

  /** Yields entries and warnings. An empty batch shows that the search or the follower is alive. */
  async *read(signal: AbortSignal): AsyncGenerator<readonly (E | LogWarningJson)[]> {
    const { tail, after, follow } = this.#query;
    const start = timeTextOfMs(this.#deps.clock.now());
    const history = { ...this.#query, follow: false };
    const last = tail === undefined ? undefined : new Tail(tail, this.#deps.kind.bytesOf);
    const sources = this.#targets.nodes.map((node) => this.#entries(node, history, signal));
    for await (const entries of mergeByTime(sources)) {
      last?.addLater(entries);
      yield last === undefined ? entries : [];
    }
    if (last?.isCut) this.#warn({ Warning: TAIL_TOO_LARGE, Incomplete: true });
    yield* last?.batches() ?? [];
    yield this.#warnings.splice(0);
    if (follow) yield* this.#follow(tail === undefined ? after : later(after, start), signal);
  }

  /** `start` is where the log of a node begins that has not been read yet. */
  async *#follow(start: string, signal: AbortSignal): AsyncGenerator<(E | LogWarningJson)[]> {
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
        for (const entry of due) this.#pendingBytes -= this.#deps.kind.bytesOf(entry);
        yield [...due.filter(this.#scopeFilter()), ...this.#warnings.splice(0)];
      }
    } finally {
      stop.abort();
    }
  }

  /** Keeps one stream per node open, and restarts them all when the user's scope changes. */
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
      if (sameValue(before.scope, this.#targets.scope)) continue;
      scope.abort();
      await Promise.all(streams.values());
      scope = new AbortController();
    }
  }

  async #followNode(id: string, start: string, signal: AbortSignal): Promise<void> {
    const { clock, kind } = this.#deps;
    while (!signal.aborted) {
      const node = this.#targets.nodes.find((each) => each.id === id);
      if (node === undefined) return;
      const after = later(this.#cursors.get(id) ?? start, this.#query.after);
      const query = { ...this.#query, after, tail: undefined };
      for await (const entries of this.#entries(node, query, signal)) {
        for (const entry of entries.filter(({ Time }) => Time > this.#query.after)) {
          this.#pending.push(entry);
          this.#pendingBytes += kind.bytesOf(entry);
        }
        while (this.#pendingBytes >= MAX_PENDING_BYTES && !signal.aborted) {
          await sleepOrAbort(clock, SORT_WINDOW_MS / 4, signal);
        }
      }
      await sleepOrAbort(clock, RETRY_MS, signal);
    }
  }

  /** Yields a node's entries, and records its warnings and its failure. */
  async *#entries(node: LogNode<Q, R>, query: Q, signal: AbortSignal): AsyncGenerator<E[]> {
    const { kind } = this.#deps;
    const stop = new AbortController();
    const active = AbortSignal.any([signal, stop.signal]);
    const advance = (time: string) =>
      this.#cursors.set(node.id, later(this.#cursors.get(node.id) ?? '', time));
    const isInScope = this.#scopeFilter();
    const decode = kind.decoder(node);
    const records = node.log?.read({ ...query, ...this.#targets.scope }, active);
    try {
      if (records === undefined) throw new Error('the node is down');
      for (;;) {
        const next = await withDeadline(this.#deps.clock, NODE_TIMEOUT_MS, active, () =>
          records.next(),
        );
        if (this.#failed.delete(node.id))
          this.#warn({
            Warning: `${kind.subject} of node ${node.name} ${kind.verb} available again`,
          });
        if (next.done) return void advance(next.value);
        const entries: E[] = [];
        for (const record of next.value) {
          const { entry, warning, readUntil } = decode(record);
          if (readUntil !== undefined) advance(readUntil);
          if (warning !== undefined) this.#warn(warning);
          if (entry !== undefined && isInScope(entry)) entries.push(entry);
        }
        yield entries;
      }
    } catch (error) {
      if (signal.aborted || !node.isRequired || this.#failed.has(node.id)) return;
      this.#failed.add(node.id);
      this.#warnings.push({
        Warning: `cannot read ${kind.subject} of node ${node.name}: ${messageOf(error)}`,
        Incomplete: true,
      });
    } finally {
      stop.abort();
      // A stalled read finishes later, and its outcome no longer matters.
      records?.return('').catch(() => undefined);
    }
  }

  #scopeFilter(): (entry: E) => boolean {
    return this.#deps.kind.scopeFilter({ ...this.#query, ...this.#targets.scope });
  }

  #warn(warning: LogWarningJson): void {
    if (this.#warnings.length < MAX_WARNINGS) this.#warnings.push(warning);
  }
}
