import type { Replication } from '../gen/shoal/v1/replication.ts';

/** DRBD's disk states. Report `Failed` as `Diskless`, and observe again during `Attaching` and `Negotiating`. */
export type DiskState = 'Diskless' | 'Inconsistent' | 'Outdated' | 'Consistent' | 'UpToDate';
export type Role = 'Primary' | 'Secondary';

/** The state of a DRBD resource in the local kernel. */
export type Resource = Readonly<{
  role: Role;
  disk: DiskState;
  /** `Connected` includes resynchronization. `Connecting` is every state between the other two. */
  connection: 'StandAlone' | 'Connecting' | 'Connected';
  /** The shared secret of the configured connection. It is ignored while the connection is `StandAlone`. */
  secret: string;
  peerRole: Role | 'Unknown';
  peerDisk: DiskState | 'DUnknown';
  /** True while the kernel has frozen I/O. */
  suspended: boolean;
  /** The size of the device. It can be less than that of the backing store. */
  sizeBytes: number;
}>;

/** The state of a node's copy. */
export type Observation = Readonly<{
  /** The size of the backing store, or 0 unless its data and metadata have been completely created. */
  backingBytes: number;
  /** Undefined if the kernel has no such resource. */
  resource: Resource | undefined;
  mounted: boolean;
  /** True if a process that has not been sent SIGKILL might use the volume. */
  inUse: boolean;
  /** True if I/O has been frozen for a long time and no fence-peer handler is running, so that nothing will resume it. */
  abandoned: boolean;
  /** The value that `remember-peer` has last stored. */
  lastPeer?: LastPeer | undefined;
}>;

/** The node that held the other copy in the record with this epoch. */
export type LastPeer = Readonly<{ nodeId: string; epoch: number }>;

/**
 * The input of a node's decisions. Read `record` first and observe the copy afterwards. Never replace a record by one
 * with a lower epoch.
 */
export type Situation = Readonly<{
  nodeId: string;
  record: Replication;
  /** True if the node has a claim in the state `published`. */
  claimed: boolean;
  observed: Observation;
}>;

/** The changes that a node can propose. `transitions.ts` defines their conditions and effects. */
export const PROPOSALS = [
  'confirm',
  'fence',
  'take-over',
  'release',
  'synced',
  'stale',
  'disk-failed',
  'hand-over',
  'retire',
  'formatted',
  'forced',
  'extended',
  'enlarged',
  'grown',
  'confirm-deletion',
  'deleted',
] as const;
export type Proposal = (typeof PROPOSALS)[number];

export type Command =
  /** Allocates `record.sizeBytes` without a file system signature, and runs `drbdmeta create-md`. */
  | 'create'
  /** Extends the backing store to `record.sizeBytes`. */
  | 'extend'
  /** Deletes the backing store, including a partially created one, and the `LastPeer`. */
  | 'delete'
  /** Durably stores the record's other copy and epoch as the `LastPeer`. */
  | 'remember-peer'
  /** Creates the resource anew, and runs `apply-al` and `attach`. It does not connect. */
  | 'attach'
  /** `drbdsetup detach --force` */
  | 'detach'
  /** `drbdsetup down` */
  | 'down'
  /** Connects to the other copy with `record.secret`. */
  | 'connect'
  /** The same with `--discard-my-data`. */
  | 'connect-discarding'
  /** `drbdsetup disconnect --force` */
  | 'disconnect'
  /** `drbdsetup new-current-uuid --clear-bitmap` */
  | 'skip-initial-sync'
  /** `drbdsetup primary`. The kernel can call the fence-peer handler before the command returns. */
  | 'promote'
  /** `drbdsetup primary --force` */
  | 'force-promote'
  /** `drbdsetup secondary` */
  | 'demote'
  /** Creates the file system, unless the device already has one. */
  | 'format'
  | 'mount'
  | 'unmount'
  /** Sends SIGKILL to every process that uses the volume. It does not wait, because frozen processes cannot exit. */
  | 'kill'
  /** `drbdsetup resume-io` */
  | 'resume-io'
  /** `drbdsetup resize --assume-clean` to `record.sizeBytes`. The connected devices reach the size a little later. */
  | 'resize'
  /** `drbdsetup resize --assume-peer-has-space` to the record's `minimumSize`. */
  | 'resize-alone'
  /** `resize2fs` to `record.sizeBytes` */
  | 'grow';

/**
 * One step of a node. Perform the parts that are present in the order `ask`, `command`, `report`, and stop at the first
 * one that fails or is rejected. Then decide again. If no part is present, wait until the situation changes.
 */
export type Action = Readonly<{
  /** Proposed at the epoch of the situation's record. */
  ask?: Proposal;
  command?: Command;
  /** Proposed at the epoch that `ask` returned, or without `ask` at the epoch of the situation's record. */
  report?: Proposal;
  /** Why a claimed volume cannot be used yet. */
  waiting?: string;
  /** Why the copy needs an operator, even without a claim. It is reported to the managers. */
  problem?: string;
}>;

/**
 * The next step of one call of the fence-peer handler. If `ask` is present, exit only after the managers have accepted
 * that proposal. After a rejection or an error, and if `exitCode` is absent, decide again a little later.
 */
export type FenceAnswer = Readonly<{ ask?: 'fence'; exitCode?: 1 | 4 | 7 }>;
