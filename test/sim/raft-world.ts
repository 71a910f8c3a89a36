import type { RaftStart } from '../../manager/raft/core/core.ts';
import type { SessionLimits, Sessions } from '../../manager/raft/core/sessions.ts';
import type { Message, Raft, RaftOptions } from '../../manager/raft/core/types.ts';
import type { CompactionPolicy } from '../../manager/raft/node/compaction.ts';
import type { VirtualClock } from './clock.ts';
import type { EventLog } from './events.ts';
import type { Commands } from './kv.ts';
import type { SimNetwork } from './network.ts';
import type { RaftChecks } from './raft-checks.ts';

export type WriteRequest = Readonly<{
  kind: 'write';
  /** Id of the command, or 0 for a request that opens a session. */
  command: number;
  data: Uint8Array;
}>;
export type ReadRequest = Readonly<{ kind: 'read'; key: number }>;
/** A client's request to a manager. */
export type Request = WriteRequest | ReadRequest;
/**
 * `refused` means that the request certainly had no effect. `unknown` means that it may have had one, or still could.
 */
export type Answer =
  | Readonly<{ kind: 'ok'; output: number }>
  | Readonly<{ kind: 'refused' }>
  | Readonly<{ kind: 'unknown' }>
  /** Like `unknown`, and the client's session has expired. */
  | Readonly<{ kind: 'no-session' }>;

/** A Raft message, optionally encoded as bytes, and the body if it is a snapshot. */
export type Packet = {
  readonly message: Message;
  readonly bytes: Uint8Array | undefined;
  readonly body: readonly Uint8Array[] | undefined;
  arrived: boolean;
};

/** The boundaries between two effects at which a node can lose power. */
export const PLACES = [
  'before-send',
  'between-sends',
  'before-append',
  'before-sync',
  'after-sync',
  'after-answers',
  'before-apply',
  'after-apply',
  'snapshot-received',
  'snapshot-written',
  'snapshot-named',
  'snapshot-marked',
  'log-truncated',
] as const;
export type Place = (typeof PLACES)[number];

export type NodeSettings = Readonly<{
  raft: Omit<RaftOptions, 'id'>;
  tickMs: number;
  compaction: CompactionPolicy;
  /** Writes that arrive within this time can share a batch. */
  batchMaxMs: number;
  /** If true, messages pass through the production codec. */
  encodes: boolean;
  sessions: SessionLimits;
}>;
/** Upper bounds of uniformly distributed delays. 0 means no delay. */
export type NodeDelays = Readonly<{ syncMaxMs: number; applyMaxMs: number }>;

/** The code under test, which is either the production code or a mutant. */
export type Production = Readonly<{
  createCore: (start: RaftStart) => Raft;
  Sessions: typeof Sessions;
}>;

/** The environment that all simulated nodes share. */
export type World<Node> = Readonly<{
  clock: VirtualClock;
  network: SimNetwork<Packet>;
  checks: RaftChecks;
  events: EventLog;
  commands: Commands;
  settings: NodeSettings;
  delays: (node: Node) => NodeDelays;
  production: Production;
  /** Decides whether the node loses power at this boundary. */
  failsHere: (place: Place) => boolean;
  /** Decides whether this sync fails. */
  syncFails: () => boolean;
  /** Called when a node has crashed because of a power or disk failure. The callback must schedule a restart. */
  died: (node: Node) => void;
  /** The command id of every entry that any node has applied, by index. It is 0 for entries without a command. */
  history: Map<number, number>;
}>;
