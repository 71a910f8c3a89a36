/** Whether the tasks fit in the memory of the remaining servers. With `may-not-fit`, their usual use does, but their peaks do not. */
export type MemoryGrade = 'fits' | 'may-not-fit' | 'does-not-fit';

/** Why a service would stop or lose data with a server, in the order in which the advice addresses the causes. */
export const LOSS_CAUSES = [
  'quorum',
  'copy',
  'volume',
  'path',
  'files',
  'replicas',
  'left',
  'members',
  'placement',
  'restart',
  'image',
  'room',
  'delay',
  'proxy',
  'address',
  'floating-address',
] as const;
export type LossCause = (typeof LOSS_CAUSES)[number];

/** The kinds of risks that could not be ruled out. */
export type DoubtCode =
  | 'cluster-changed'
  | 'cluster-too-large'
  | 'leader-loading'
  | 'no-quorum'
  | 'not-measured'
  | 'not-running'
  | 'held'
  | 'preempted'
  | 'preempts'
  | 'competes'
  | 'host-ports'
  | 'group-of-two'
  | 'group-no-majority'
  | 'data-down'
  | 'data-removed'
  | 'data-moving'
  | 'data-unreported'
  | 'data-unlocated'
  | 'data-foreign'
  | 'data-read'
  | 'data-expected'
  | 'files-unsearched'
  | 'backups-unlocated'
  | 'peer-at-risk'
  | 'peers-unobserved'
  | 'image-source'
  | 'image-unpinned'
  | 'no-proxy'
  | 'route-auth'
  | 'dns-unmanaged'
  | 'dns-quorum'
  | 'address-failing';

export type LossCode = LossCause | DoubtCode | Exclude<MemoryGrade, 'fits'>;

/** An entry in the response of `GET /cluster/server-loss`. */
export type ServerLossJson = Readonly<{
  Stack: string;
  /** Whether the stack is known to survive the loss of any one server. */
  Survives: boolean;
  /** Why it is not, for programs. The list has at most 100 entries. */
  Reasons?: readonly Readonly<{
    /** Later versions can add codes. */
    Code: LossCode;
    /** Absent if the reason applies to the whole stack. */
    Service?: string;
    /** Absent if the reason applies to the loss of any server. */
    NodeID?: string;
    /** The volume, host path or directory that the reason is about. */
    Storage?: string;
  }>[];
  /** The servers whose loss would stop the stack until someone acts or lose its data, with the most data first. */
  Servers: readonly Readonly<{
    NodeID: string;
    Hostname: string;
    /** The services that would stop. It can be empty if the services continue without the server's data. */
    Services: readonly string[];
    /** The volumes, host paths and files outside of mounts that only this server has. */
    Data: readonly string[];
    /** The time of the oldest of their last backups. Absent if none of them has one. */
    BackupAt?: string;
    /** The part of `Data` that has no backup. */
    WithoutBackup: readonly string[];
    /** Set if the backups would be lost with this server. They then do not count in the other fields. */
    HoldsBackups?: boolean;
  }>[];
  /** The risks that could not be ruled out. Absent if there are none. */
  Doubts?: readonly string[];
  /** The worst result for the memory of the stack's servers after the loss of any one. Absent if it is unknown. */
  Memory?: MemoryGrade;
  /** The loss and the server that cause a result other than `fits`. */
  MemoryDetail?: string;
  /** The step that improves the result most. Empty if there is none. */
  Advice: string;
}>;
