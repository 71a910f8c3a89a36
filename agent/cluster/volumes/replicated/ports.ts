import type {
  Replication,
  ReplicationProposal,
  ReplicationVerdict,
} from '../../../../shared/gen/shoal/v1/replication.ts';
import type { Command, Observation } from '../../../../shared/replication/types.ts';
import type { KernelState } from './kernel-state.ts';

export type Propose = (
  proposal: ReplicationProposal,
  signal: AbortSignal,
) => Promise<ReplicationVerdict>;

export type CopyState = Omit<Observation, 'abandoned' | 'inUse'> &
  Readonly<{
    kernel: KernelState | undefined;
    /** Why the backing store cannot be read. `backingBytes` is then 0. */
    storeProblem: string | undefined;
  }>;

/** The kernel's side of one copy. Only `execute` and `expose` can block while I/O is frozen. */
export interface CopyDevice {
  /** Reads the current state. Returns `changing` if the caller has to observe again. */
  observe(record: Replication): Promise<CopyState | 'changing'>;
  /** Reports whether a process uses the last observed device. It is slow, because it examines every process. */
  isInUse(): Promise<boolean>;
  execute(command: Command, record: Replication): Promise<void>;
  /** Prepares the directory that tasks mount, and returns its path. */
  expose(): Promise<string>;
  /** See `BackingStore.reallocate`. */
  reallocate(): Promise<void>;
  /** Removes what remains on the host after `down`, except the data. */
  forget(): Promise<void>;
}

/** Measures a mounted volume. */
export interface DeviceMeter {
  /** Returns the numbers of pending and of completed requests. It never blocks. */
  requests(minor: number): Readonly<{ inFlight: number; reads: number; writes: number }>;
  /** Returns the use of the file system. If a higher share of the inodes than of the blocks is used, that share counts. */
  space(): Promise<Readonly<{ usedBytes: number; freeBytes: number }>>;
}

export type BackingDevices = Readonly<{ data: string; metadata: string }>;

/** The storage of one copy. */
export interface BackingStore {
  /** True if the block devices are loop devices. */
  readonly usesFiles: boolean;
  /** Returns the usable size, or 0 unless `commit` has been called. Throws if that cannot be determined. */
  size(): Promise<number>;
  /** Allocates zeroed storage. It replaces a partially created copy, and never a committed one. */
  allocate(sizeBytes: number): Promise<void>;
  /** Durably records the usable size. */
  commit(sizeBytes: number): Promise<void>;
  /** Adds and commits zeroed storage. It can stop short of `toBytes`, so that no call takes long. */
  extend(fromBytes: number, toBytes: number): Promise<void>;
  /** Allocates the space again that the kernel has released, without changing any data. */
  reallocate(): Promise<void>;
  /** Activates the block devices. */
  open(): Promise<BackingDevices>;
  /** Releases the block devices that only exist for DRBD, and keeps the data. */
  close(): Promise<void>;
  remove(): Promise<void>;
}
