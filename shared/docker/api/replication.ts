/** An entry in the response of `GET /cluster/replication`. */
export type ReplicationNodeJson = Readonly<{
  ID: string;
  Hostname: string;
  /** Why the node cannot hold a copy of a replicated volume. Empty if it can. */
  Problem: string;
  FreeBytes: number;
  UsesFiles: boolean;
  /** The time to connect to the node from the responding manager. Absent for that manager, and if the connection failed. */
  RoundTripMs?: number;
}>;
