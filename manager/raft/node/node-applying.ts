import type { LoadedState, SnapshotBody } from '../core/durable-log.ts';
import { invariantViolation } from '../core/invariant.ts';
import type { Entry } from '../core/types.ts';
import { decodeDirectory, type MemberRegistry } from './members.ts';
import type { NodeProposals } from './node-proposals.ts';
import type { NodeSnapshots } from './node-snapshots.ts';
import type { NodeStorage } from './ports.ts';
import { type FromNode, pack } from './protocol.ts';

export type ApplyingPorts = Readonly<{
  storage: NodeStorage;
  registry: MemberRegistry;
  proposals: NodeProposals;
  snapshots: NodeSnapshots;
  post: (event: FromNode) => void;
  applyChange: (entry: Entry) => void;
}>;

type SnapshotPlace = NonNullable<LoadedState['snapshot']>;

/** Delivers committed entries and snapshots to the state machine, in order. */
export class NodeApplying {
  readonly #ports: ApplyingPorts;
  #handedOut = 0;
  #applied = 0;
  #restored = 0;

  constructor(ports: ApplyingPorts) {
    this.#ports = ports;
  }

  /** Last index delivered to the state machine, as an entry or in a snapshot. */
  get handedOut(): number {
    return this.#handedOut;
  }

  /** Last index that the state machine reported as applied. */
  get applied(): number {
    return this.#applied;
  }

  /** Number of progress reports that the state machine has sent while restoring snapshots. */
  get restored(): number {
    return this.#restored;
  }

  acknowledge(index: number): void {
    this.#applied = Math.max(this.#applied, index);
  }

  restoredPart(): void {
    this.#restored++;
  }

  handOut(entries: readonly Entry[]): void {
    const { proposals, snapshots, applyChange, post } = this.#ports;
    const [first] = entries;
    if (first === undefined || first.index <= this.#handedOut) return;
    const done: number[] = [];
    const parts: Uint8Array[] = [];
    for (const entry of entries) {
      if (entry.type === 'conf-change') {
        applyChange(entry);
        parts.push(NOTHING);
        continue;
      }
      parts.push(entry.data);
      const id = proposals.take(entry);
      if (id !== undefined) done.push(id, entry.index);
    }
    this.#handedOut = first.index + entries.length - 1;
    snapshots.handedOut(entries);
    post({ kind: 'entries', first: first.index, ...pack(parts), done });
  }

  /** Restores the state machine from a snapshot, which must be the latest one on disk. */
  restore({ index, term, confState }: SnapshotPlace): void {
    const [directory, ...chunks] = this.bodyOf({ index, term });
    if (directory === undefined) throw invariantViolation(`snapshot ${index} is empty`);
    this.#ports.registry.reset(index, confState, decodeDirectory(directory));
    this.#handedOut = index;
    this.#ports.snapshots.restored(chunks);
    this.#ports.post({ kind: 'restore', index, chunks });
  }

  /** Returns a snapshot's body. A received snapshot is on disk before its message is processed, so it must exist. */
  bodyOf(name: Pick<SnapshotPlace, 'index' | 'term'>): SnapshotBody {
    const body = this.#ports.storage.openSnapshot(name);
    if (body === undefined)
      throw invariantViolation(`the body of snapshot ${name.index} is missing`);
    return body;
  }
}

const NOTHING = new Uint8Array(0);
