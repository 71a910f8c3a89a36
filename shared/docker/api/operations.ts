export const OPERATION_KINDS = [
  'recovery',
  'upgrade',
  'reboot',
  'drain',
  'volume-move',
  'volume-replacement',
  'release',
  'update',
  'backup',
] as const;
export type OperationKind = (typeof OPERATION_KINDS)[number];

/** An entry in the response of `GET /cluster/operations`. */
export type OperationJson = Readonly<{
  /**
   * `backup`, `drain`, `reboot`, `recovery`, `release`, `update`, `upgrade`, `volume-move` or `volume-replacement`.
   * Later versions can add kinds.
   */
  Kind: string;
  /** The stack, service, node or volume. Absent for an operation on the whole cluster. */
  Object?: Readonly<{ ID: string; Name: string }>;
  /** The current step, or what the operation waits for. */
  Progress: string;
  /** Absent if the start is not recorded. */
  StartedAt?: string;
}>;
