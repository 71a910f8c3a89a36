import type { Caller } from '../../../shared/access/caller.ts';
import { type ErrorCode, isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';

/** Sets the consistency of one request's reads of cluster state, and records the store index of each read. */
export interface Reads {
  /** If true, reads use this manager's replica of the cluster state however old it is, and work without a leader. */
  readonly stale: boolean;
  /** Called for each read with the store index of the replica that served it. */
  note(index: number): void;
}

/** The request that a route handler receives. It exposes values and lazy body readers, but no socket. */
export type Call = Readonly<{
  /** Identity of the client. Managers use it to authorize the request. */
  caller: Caller;
  method: string;
  /** Path without the version prefix. */
  path: string;
  params: Readonly<Record<string, string>>;
  query: URLSearchParams;
  /** Header names are lowercase. A repeated header has its first value. */
  headers: Readonly<Record<string, string | undefined>>;
  /** Minor number of the requested API version, from 24 to 51. */
  api: number;
  /** Whether the path names a version. If not, `api` is the newest. */
  hasVersion: boolean;
  /**
   * Returns the parsed JSON body. Throws HttpError 400 if the body is missing or invalid, and 413 if it is too large.
   */
  json(): Promise<unknown>;
  /** Like `json`, but returns undefined if there is no body. */
  optionalJson(): Promise<unknown>;
  /** Streams the raw body. It can be read only once. */
  body(): AsyncIterable<Uint8Array>;
  /** Aborts when the client disconnects. */
  signal: AbortSignal;
  /** Pass this to every cluster read of a route whose response headers should report how fresh the data is. */
  reads: Reads;
}>;

/** The client's side of a hijacked connection. */
export interface Duplex {
  /** Yields the client's input until the client half-closes the connection. */
  input(): AsyncIterable<Uint8Array>;
  /** Resolves when the connection can accept more data. Discards the data if the client has disconnected. */
  write(data: Uint8Array): Promise<void>;
  /** Half-closes the connection, so that the input continues. Undefined if the transport cannot do that. */
  endOutput?(): void;
}

export type Reply =
  | Readonly<{
      kind: 'json';
      status: number;
      body: unknown;
      headers?: Readonly<Record<string, string>>;
    }>
  | Readonly<{
      kind: 'text';
      status: number;
      body: string | Buffer;
      contentType: string;
      headers?: Readonly<Record<string, string>>;
    }>
  | Readonly<{ kind: 'empty'; status: number; headers?: Readonly<Record<string, string>> }>
  /** Sends the headers immediately and then each chunk as it is produced. An error closes the connection. */
  | Readonly<{
      kind: 'stream';
      status: number;
      contentType: string;
      headers?: Readonly<Record<string, string>>;
      chunks: AsyncIterable<Uint8Array | string>;
      /** Returns the memory that the stream retains while the client does not read, for the server's buffer budget. */
      heldBytes?: () => number;
    }>
  /** Turns the connection into a raw bidirectional stream, and closes it when `run` finishes. */
  | Readonly<{
      kind: 'hijack';
      /**
       * Content type of the response if the client requested an upgrade. Otherwise the response has the type
       * `RAW_STREAM`.
       */
      contentType: string;
      run(duplex: Duplex): Promise<void>;
    }>;

export type Handler = (call: Call) => Promise<Reply> | Reply;

export const RAW_STREAM = 'application/vnd.docker.raw-stream';
export const MULTIPLEXED_STREAM = 'application/vnd.docker.multiplexed-stream';

export const json = (body: unknown, status = 200): Reply => ({ kind: 'json', status, body });
const END = Buffer.from('\n');

/** Returns a reply with JSON that is already serialized, in one or more consecutive parts. */
export const jsonText = (...parts: Buffer[]): Reply => ({
  kind: 'text',
  status: 200,
  body: Buffer.concat([...parts, END]),
  contentType: 'application/json',
});
export const empty = (status = 200): Reply => ({ kind: 'empty', status });

/** An error with an explicit HTTP status. Its message is sent to the client unchanged. */
export class HttpError extends Error {
  readonly status: number;
  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

/**
 * Maps every error code to its HTTP status and gRPC code name. The API formats control plane errors as `rpc error: code
 * = X desc = ...`, and clients match on that text.
 */
const CODES: Readonly<Record<ErrorCode, Readonly<{ status: number; rpc: string }>>> = {
  'invalid-argument': { status: 400, rpc: 'InvalidArgument' },
  'not-found': { status: 404, rpc: 'NotFound' },
  'already-exists': { status: 409, rpc: 'AlreadyExists' },
  'failed-precondition': { status: 400, rpc: 'FailedPrecondition' },
  // Swarm has no dedicated status code for a version conflict. Clients match on the message to decide whether to read
  // the object again and retry.
  'out-of-sequence': { status: 500, rpc: 'Unknown' },
  'permission-denied': { status: 403, rpc: 'PermissionDenied' },
  unauthenticated: { status: 401, rpc: 'Unauthenticated' },
  'resource-exhausted': { status: 500, rpc: 'ResourceExhausted' },
  unavailable: { status: 503, rpc: 'Unavailable' },
  'unknown-outcome': { status: 500, rpc: 'Unknown' },
  'deadline-exceeded': { status: 500, rpc: 'DeadlineExceeded' },
  cancelled: { status: 500, rpc: 'Canceled' },
  unimplemented: { status: 501, rpc: 'Unimplemented' },
  internal: { status: 500, rpc: 'Internal' },
};

/**
 * Overrides for local errors. An operation that the current state forbids, such as removing an image in use, is a
 * conflict.
 */
const LOCAL_STATUS: Partial<Record<ErrorCode, number>> = { 'failed-precondition': 409 };

/** Returns the HTTP status and message for a local error. */
export function errorResponse(error: unknown): { status: number; message: string } {
  if (error instanceof HttpError) return { status: error.status, message: error.message };
  if (isShoalError(error)) {
    const status = LOCAL_STATUS[error.code] ?? CODES[error.code].status;
    return { status, message: error.message };
  }
  return { status: 500, message: messageOf(error) || 'internal error' };
}

/** Converts a control plane error to an HttpError in Swarm's `rpc error` format. */
export function rpcError(error: unknown): unknown {
  if (!isShoalError(error)) return error;
  const { status, rpc } = CODES[error.code];
  const message = error.code === 'out-of-sequence' ? 'update out of sequence' : error.message;
  return new HttpError(status, `rpc error: code = ${rpc} desc = ${message}`, { cause: error });
}

export function notSupported(what: string): ShoalError {
  return new ShoalError('unimplemented', `this is not supported yet: ${what}`);
}

/** Parses a boolean query parameter the way Docker does. */
export function isTrue(value: string | null): boolean {
  return value !== null && !['', '0', 'no', 'false', 'none'].includes(value.trim().toLowerCase());
}
