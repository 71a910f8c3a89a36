import {
  type ErrorCode,
  messageOf,
  NodeRemovedError,
  NotLeaderError,
  ShoalError,
} from '../errors.ts';
import type { Log } from '../log.ts';
import type { Reason } from '../reasons/codes.ts';
import { reasonField, reasonFromJson } from '../reasons/encoding.ts';
import { ReasonError } from '../reasons/error.ts';

/**
 * The one-to-one mapping between ShoalError codes and gRPC status codes. The ShoalError code is also sent in the
 * `shoal-code` trailer. A status without that trailer came from the transport or a library, and not from the remote
 * handler.
 */
const GRPC_STATUS = {
  cancelled: 1,
  'unknown-outcome': 2,
  'invalid-argument': 3,
  'deadline-exceeded': 4,
  'not-found': 5,
  'already-exists': 6,
  'permission-denied': 7,
  'resource-exhausted': 8,
  'failed-precondition': 9,
  'out-of-sequence': 10,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const satisfies Record<ErrorCode, number>;

const CODE_OF_STATUS: ReadonlyMap<number, ErrorCode> = new Map<number, ErrorCode>([
  ...(Object.entries(GRPC_STATUS) as [ErrorCode, number][]).map(
    ([code, status]): [number, ErrorCode] => [status, code],
  ),
  [11, 'invalid-argument'], // OUT_OF_RANGE, which Shoal never sends
  [15, 'internal'], // DATA_LOSS, which Shoal never sends
]);

/**
 * Trailer keys for the ErrorCode, for the leader's node ID in a NotLeaderError (empty if unknown), and for the node ID
 * in a NodeRemovedError.
 */
const CODE_KEY = 'shoal-code';
const LEADER_KEY = 'shoal-leader';
const REMOVED_KEY = 'shoal-removed';
/** Trailer key for the reason of a ReasonError, as percent-encoded JSON. */
const REASON_KEY = 'shoal-reason';
const REASON_MAX_CHARACTERS = 2_000;

/**
 * Maximum length of a status message. HTTP/2 header lists are limited to 16 KiB in total, and percent-encoding can
 * triple the length.
 */
const DETAILS_MAX_CHARACTERS = 4_000;

export type RpcStatus = Readonly<{
  /** The gRPC status code, from 1 to 16. */
  code: number;
  details: string;
  metadata: Readonly<Record<string, string>>;
}>;

/** Converts a thrown value to a status. Anything that is not a ShoalError becomes `internal`. */
export function toStatus(error: unknown): RpcStatus {
  const code: ErrorCode = error instanceof ShoalError ? error.code : 'internal';
  const text = messageOf(error);
  const details =
    text.length > DETAILS_MAX_CHARACTERS ? `${text.slice(0, DETAILS_MAX_CHARACTERS)}…` : text;
  const metadata: Record<string, string> = { [CODE_KEY]: code };
  if (error instanceof NotLeaderError) metadata[LEADER_KEY] = error.leader ?? '';
  if (error instanceof NodeRemovedError) metadata[REMOVED_KEY] = error.nodeId;
  if (error instanceof ReasonError) {
    const json = encodeURIComponent(JSON.stringify(reasonField(error.reason).Reason));
    if (json.length <= REASON_MAX_CHARACTERS) metadata[REASON_KEY] = json;
  }
  return { code: GRPC_STATUS[code], details, metadata };
}

/** Like `toStatus`, but also logs any error that is not a ShoalError, because that indicates a bug. */
export function loggedStatus(error: unknown, path: string, log: Log): RpcStatus {
  if (!(error instanceof ShoalError)) {
    log.error('RPC failed with an unexpected error', {
      path,
      error: error instanceof Error ? (error.stack ?? error.message) : String(error),
    });
  }
  return toStatus(error);
}

export type ReceivedStatus = Readonly<{
  code: number;
  details: string;
  /** Returns the first value of a trailer. */
  metadata: (key: string) => string | undefined;
}>;

/** Converts a received status to a ShoalError. It never throws. `cause` preserves the library's original error. */
export function fromStatus(status: ReceivedStatus, cause?: unknown): ShoalError {
  const options = cause === undefined ? undefined : { cause };
  const leader = status.metadata(LEADER_KEY);
  if (leader !== undefined) return new NotLeaderError(leader === '' ? undefined : leader, options);
  const removed = status.metadata(REMOVED_KEY);
  if (removed !== undefined) return new NodeRemovedError(removed, options);
  const named = status.metadata(CODE_KEY);
  const code = isErrorCode(named) ? named : (CODE_OF_STATUS.get(status.code) ?? 'internal');
  const reason = reasonIn(status.metadata(REASON_KEY));
  if (reason !== undefined) return new ReasonError(code, reason, options);
  return new ShoalError(code, simplifyDetails(status.details), options);
}

function reasonIn(trailer: string | undefined): Reason | undefined {
  try {
    return trailer === undefined
      ? undefined
      : reasonFromJson(JSON.parse(decodeURIComponent(trailer)));
  } catch {
    return undefined; // The trailer is malformed, so only the message counts.
  }
}

/** Matches grpc-js connection errors, to strip their internal debugging details. */
const NOT_CONNECTED =
  /^(No connection established)\. Last error: (?:Error: )?(.*?)\.? Resolution note: ?.*$/s;

function simplifyDetails(details: string): string {
  return details.replace(NOT_CONNECTED, '$1: $2');
}

/** Reports whether the status came from the remote handler, and not from the transport or a library. */
export function isFromHandler(status: ReceivedStatus): boolean {
  return status.metadata(CODE_KEY) !== undefined;
}

function isErrorCode(text: string | undefined): text is ErrorCode {
  return text !== undefined && Object.hasOwn(GRPC_STATUS, text);
}
