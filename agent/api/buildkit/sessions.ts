import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import { WaitableMap } from './waitable-map.ts';

export type SessionCallOptions = Readonly<{
  /** gRPC metadata of the call. Each value is sent as a separate header. */
  metadata?: readonly (readonly [name: string, value: string])[];
  signal: AbortSignal;
}>;

/** One call to a gRPC service that the client offers. */
export interface SessionCall {
  /** Messages from the client, for a single reader. Throws ShoalError with the client's message if the call fails. */
  readonly messages: AsyncIterable<Uint8Array>;
  /** Sends a message. Resolves when the stream can accept more data. */
  send(message: Uint8Array): Promise<void>;
  /** Closes the sending side of the call. */
  end(): void;
}

/** A connection that a client opened so that its build can request files, secrets and credentials from it. */
export interface Session {
  readonly id: string;
  readonly name: string;
  /** A key that is the same for all builds of the same client directory. Can be empty. */
  readonly sharedKey: string;
  /** Whether the client has this method, such as `/moby.filesync.v1.FileSync/DiffCopy`. */
  offers(method: string): boolean;
  call(method: string, options: SessionCallOptions): SessionCall;
  /** Aborts when the connection ends. */
  readonly closed: AbortSignal;
}

/** Registry of open sessions. */
export class Sessions {
  readonly #open: WaitableMap<Session>;

  constructor(clock: Clock) {
    this.#open = new WaitableMap(
      clock,
      (id) => `no active session for ${id}: the client did not open it`,
    );
  }

  /** Registers a session until it closes. Replaces any session with the same id. */
  add(session: Session): void {
    if (session.closed.aborted) return;
    this.#open.add(session.id, session);
    const remove = () => this.#open.remove(session.id, session);
    session.closed.addEventListener('abort', remove, { once: true });
  }

  /**
   * Returns the session, waiting briefly because clients start a build and open its session concurrently. Throws
   * `not-found` on timeout, or the signal's reason if it aborts.
   */
  wait(id: string, signal: AbortSignal): Promise<Session> {
    return this.#open.wait(id, signal);
  }
}

/** Makes a unary call to the client. Throws `internal` if the client ends the call without a response. */
export async function callClient(
  session: Session,
  method: string,
  request: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  const call = session.call(method, { signal });
  await call.send(request);
  call.end();
  let answer: Uint8Array | undefined;
  // Read to the end, because the status comes last.
  for await (const message of call.messages) answer ??= message;
  if (answer === undefined)
    throw new ShoalError('internal', `the client sent no response to ${method}`);
  return answer;
}
