import type { Caller } from './caller.ts';

/** The per-call information that a handler receives along with the request. */
export type CallContext = Readonly<{
  /** The authenticated caller, or undefined if the client has no valid certificate. */
  caller: Caller | undefined;
  /** Aborts when the client cancels, its connection is lost, or the deadline passes. */
  signal: AbortSignal;
  /** The client's `address:port`, for a call over the network. */
  peer?: string | undefined;
  /** Returns the first value of a metadata key. */
  metadata: (key: string) => string | undefined;
  /** The client's deadline in wall time, or undefined if it has none. */
  deadlineAtMs: number | undefined;
}>;
