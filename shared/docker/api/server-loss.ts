/** Whether the tasks fit in the memory of the remaining servers. With `may-not-fit`, their usual use does, but their peaks do not. */
export type MemoryGrade = 'fits' | 'may-not-fit' | 'does-not-fit';

/** An entry in the response of `GET /cluster/server-loss`. */
export type ServerLossJson = Readonly<{
  Stack: string;
  /** The servers whose loss would stop the stack until someone acts or lose its data, with the most data first. */
  Servers: readonly Readonly<{
    NodeID: string;
    Hostname: string;
    /** The services that would stop. It can be empty if the services continue without the server's data. */
    Services: readonly string[];
    /** The volumes and host paths that only this server has. */
    Data: readonly string[];
    /** The time of the oldest of their last backups. Absent if none of them has one. */
    BackupAt?: string;
    /** The part of `Data` that has no backup. */
    WithoutBackup: readonly string[];
  }>[];
  /** What is not known to be safe. Absent if there is no such thing. */
  Doubts?: readonly string[];
  /** The worst result for the memory of the stack's servers after the loss of any one. Absent if it is unknown. */
  Memory?: MemoryGrade;
  /** The loss and the server that cause a result other than `fits`. */
  MemoryDetail?: string;
  /** The step that improves the result most. Empty if there is none. */
  Advice: string;
}>;
