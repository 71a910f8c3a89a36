/**
 * The error categories that callers branch on. They are mapped to gRPC status codes in `shared/rpc/status.ts`, and to
 * HTTP status codes in the Engine API.
 */
export type ErrorCode =
  | 'invalid-argument' // The request is invalid regardless of the system's state. The message names the field.
  | 'not-found'
  | 'already-exists'
  | 'failed-precondition' // The system's current state forbids the request. The message says what to do first.
  | 'out-of-sequence' // The given version is stale. Read the object again, then retry.
  | 'permission-denied'
  | 'unauthenticated'
  | 'resource-exhausted'
  | 'unavailable' // Nothing was done. A later retry may succeed.
  | 'unknown-outcome' // A write may or may not have been applied. Read before retrying.
  | 'deadline-exceeded'
  | 'cancelled'
  | 'unimplemented'
  | 'internal';

/** The only error class that crosses subsystem and process boundaries. Pass the underlying error as `cause`. */
export class ShoalError extends Error {
  override readonly name = 'ShoalError';
  readonly code: ErrorCode;
  constructor(code: ErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** Thrown by a write on a manager that is not the leader. The write had no effect. */
export class NotLeaderError extends ShoalError {
  /** The node ID of the leader, if it is known. */
  readonly leader: string | undefined;
  constructor(leader: string | undefined, options?: ErrorOptions) {
    super(
      'unavailable',
      `this manager is not the leader: the leader is ${leader ?? 'not known yet'}`,
      options,
    );
    this.leader = leader;
  }
}

/** The calling node was removed from the cluster. Its certificate is permanently rejected. */
export class NodeRemovedError extends ShoalError {
  readonly nodeId: string;
  constructor(nodeId: string, options?: ErrorOptions) {
    super(
      'permission-denied',
      `node ${nodeId} was removed from the cluster: it must join again`,
      options,
    );
    this.nodeId = nodeId;
  }
}

export function isShoalError(error: unknown, code?: ErrorCode): error is ShoalError {
  return error instanceof ShoalError && (code === undefined || error.code === code);
}

/** Returns the message of any thrown value, for logging or wrapping. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
