import { entryBytes } from '../core/log.ts';
import type { MemoryLog } from '../core/memory-log.ts';
import type { Entry, SnapshotMeta } from '../core/types.ts';
import { type CompactionPolicy, compactTo, snapshotDue } from './compaction.ts';
import { encodeDirectory, type MemberRegistry } from './members.ts';
import { DiskFullError, type NodeStorage, type SnapshotSink } from './ports.ts';

const TRAILING_BYTES = 8 << 20;
/** Maximum log size retained for a member that is catching up. A member further behind gets a snapshot. */
const CATCHING_UP_BYTES = 32 << 20;
/** Number of entries to wait before retrying a snapshot that failed because the disk was full. */
const RETRY_ENTRIES = 1_000;

export type SnapshotPorts = Readonly<{
  storage: Pick<NodeStorage, 'beginSnapshot' | 'adoptSnapshot' | 'compact'>;
  view: MemoryLog;
  registry: MemberRegistry;
  /** Returns the lowest index that another member needs next, or undefined if there is none. */
  neededFrom: () => number | undefined;
  /** Requests the state from the state machine. It arrives through calls to `begin`, `chunk` and `end`. */
  ask: () => void;
  /** Called on a disk failure. */
  fatal: (error: unknown) => void;
}>;

type PendingSnapshot = {
  readonly meta: SnapshotMeta;
  readonly sink: SnapshotSink;
  /** Number of `replaceAll` requests that this snapshot satisfies. */
  readonly orders: number;
  bytes: number;
};

/** Takes snapshots of this node's state and compacts the log afterwards. */
export class NodeSnapshots {
  readonly #ports: SnapshotPorts;
  #policy: CompactionPolicy;
  #requested = false;
  #pending: PendingSnapshot | undefined;
  #committing = false;
  /** Size of the entries since the last snapshot was requested. */
  #logBytes = 0;
  /** Size of the last snapshot that this process took or restored, or 0 before the first. */
  #snapshotBytes = 0;
  #notBefore = 0;
  /** Number of `replaceAll` requests received, and number satisfied by a snapshot on disk. */
  #replaceRequests = 0;
  #replaceRequestsDone = 0;
  constructor(ports: SnapshotPorts, policy: CompactionPolicy) {
    this.#ports = ports;
    this.#policy = policy;
  }

  set policy(policy: CompactionPolicy) {
    this.#policy = policy;
  }

  /** Counts entries that are being delivered to the state machine. */
  handedOut(entries: readonly Entry[]): void {
    for (const entry of entries) this.#logBytes += entryBytes(entry);
  }

  /** Records the size of a snapshot that is being delivered to the state machine. It replaces all earlier entries. */
  restored(chunks: readonly Uint8Array[]): void {
    this.#logBytes = 0;
    this.#snapshotBytes = chunks.reduce((bytes, { length }) => bytes + length, 0);
  }

  applied(index: number): void {
    if (this.#requested || this.#committing) return;
    const last = this.#ports.view.snapshot()?.index ?? 0;
    const [logBytes, snapshotBytes] = [this.#logBytes, this.#snapshotBytes];
    const due =
      this.#replaceRequests > this.#replaceRequestsDone ||
      snapshotDue(this.#policy, index, last, { logBytes, snapshotBytes });
    if (!due || index <= last || index < this.#notBefore) return;
    this.#logBytes = 0;
    this.#request();
  }

  /** Takes a snapshot now and discards the whole log before it. A failed snapshot is retried. */
  replaceAll(): void {
    this.#replaceRequests++;
    this.#requestFull();
  }

  /** Takes a new snapshot if the unreadable one at `index` is the latest, because a member may be waiting for it. */
  renew(index: number): void {
    if (this.#ports.view.snapshot()?.index === index) this.#request();
  }

  #requestFull(): void {
    if (this.#replaceRequests > this.#replaceRequestsDone) this.#request();
  }

  #request(): void {
    if (this.#requested || this.#committing) return;
    this.#requested = true;
    this.#ports.ask();
  }

  begin(index: number): void {
    this.#drop();
    const { view, registry, storage } = this.#ports;
    const term = view.term(index);
    // A newer snapshot from the leader arrived in the meantime.
    if (term === undefined || index <= (view.snapshot()?.index ?? 0)) return;
    const { confState, directory } = registry.asOf(index);
    const meta = { index, term, confState };
    this.#withSpace(index, () => {
      const sink = storage.beginSnapshot(meta);
      this.#pending = { meta, sink, orders: this.#replaceRequests, bytes: 0 };
      sink.write(encodeDirectory(directory));
    });
  }

  chunk(chunk: Uint8Array): void {
    const taking = this.#pending;
    if (taking === undefined) return;
    taking.bytes += chunk.length;
    this.#withSpace(taking.meta.index, () => taking.sink.write(chunk));
  }

  end(ok: boolean): void {
    this.#requested = false;
    const taking = this.#pending;
    this.#pending = undefined;
    if (taking === undefined) return;
    if (!ok) {
      taking.sink.abort();
      return;
    }
    this.#committing = true;
    taking.sink.commit().then(
      () => this.#guard(() => this.#withSpace(taking.meta.index, () => this.#committed(taking))),
      (error: unknown) => {
        this.#committing = false;
        taking.sink.abort();
        this.#guard(() =>
          this.#withSpace(taking.meta.index, () => {
            throw error;
          }),
        );
      },
    );
  }

  close(): void {
    this.#drop();
  }

  /** Runs `work`. A full disk only aborts this snapshot. The log keeps growing and the snapshot is retried later. */
  #withSpace(index: number, work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#drop();
      this.#notBefore = index + RETRY_ENTRIES;
    }
  }

  #drop(): void {
    this.#pending?.sink.abort();
    this.#pending = undefined;
  }

  #committed({ meta, orders, bytes }: PendingSnapshot): void {
    this.#committing = false;
    this.#snapshotBytes = bytes;
    const { storage, view } = this.#ports;
    if (view.term(meta.index) !== meta.term || meta.index <= (view.snapshot()?.index ?? 0)) return;
    storage.adoptSnapshot(meta);
    view.setSnapshot(meta);
    const replacesAll = orders > this.#replaceRequestsDone;
    this.#replaceRequestsDone = orders;
    const to = replacesAll ? meta.index : this.#keepNeeded(this.#compactTo(meta.index));
    if (to >= view.firstIndex()) {
      storage.compact(to);
      view.compact(to);
    }
    this.#requestFull();
  }

  /** Returns the compaction index from the policy, raised so that the trailing entries fit in TRAILING_BYTES. */
  #compactTo(snapshotIndex: number): number {
    const { view } = this.#ports;
    const minIndex = Math.max(compactTo(this.#policy, snapshotIndex), view.firstIndex() - 1);
    let bytes = 0;
    for (let index = snapshotIndex; index > minIndex; index--) {
      const [entry] = view.entries(index, index + 1, 0);
      if (entry !== undefined) bytes += entryBytes(entry);
      if (bytes > TRAILING_BYTES) return index;
    }
    return minIndex;
  }

  #keepNeeded(to: number): number {
    const { view, neededFrom } = this.#ports;
    const needed = neededFrom();
    if (needed === undefined || needed > to) return to;
    const kept = view.entries(needed, to + 1, CATCHING_UP_BYTES).length;
    return kept === to + 1 - needed ? needed - 1 : to;
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#ports.fatal(error);
    }
  }
}
