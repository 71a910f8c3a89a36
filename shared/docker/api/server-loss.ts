/** An entry in the response of `GET /cluster/server-loss`. */
export type ServerLossJson = Readonly<{
  Stack: string;
  /** The servers whose loss would stop the stack until someone acts or lose its data, with the most data first. */
  Servers: readonly Readonly<{
    NodeID: string;
    Hostname: string;
    /** The services that would stop. It can be empty if other replicas continue without the server's data. */
    Services: readonly string[];
    /** The volumes and host paths that only this server has. */
    Data: readonly string[];
    /** The time of the oldest of their last backups. Absent if none of them has one. */
    BackupAt?: string;
    /** The part of `Data` that has no backup. */
    WithoutBackup: readonly string[];
  }>[];
  /** What is not known to be safe, although `Servers` is empty. Absent if there is no such thing. */
  Doubts?: readonly string[];
  /** The step that improves the result most. Empty if there is none. */
  Advice: string;
}>;
