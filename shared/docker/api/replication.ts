import type { Integer } from './common.ts';

/** An entry in the response of `GET /cluster/replication`. */
export type ReplicationNodeJson = Readonly<{
  ID: string;
  Hostname: string;
  /** Why the node cannot hold a copy of a replicated volume. Empty if it can. */
  Problem: string;
  /** The space for new copies. */
  FreeBytes: Integer;
  /** True if the copies are files on loop devices. */
  UsesFiles: boolean;
  /** The time to connect to the node from the responding manager. Absent for that manager, and if the connection failed. */
  RoundTripMs?: number;
}>;
