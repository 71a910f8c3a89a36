import type { Socket } from 'node:net';
import type { MethodDefinition } from '@grpc/grpc-js';
import { Channel } from '../../async/channel.ts';
import { messageOf, ShoalError } from '../../errors.ts';
import { drained } from '../../io/drained.ts';
import { encodeCall, encodeCredit, LINK, type LinkFrame, LinkReader } from '../link-frames.ts';
import { fromStatus, type RpcStatus } from '../status.ts';
import {
  type BidiCall,
  cancelledError,
  MESSAGE_MAX_BYTES,
  type RpcOptions,
  unknownOutcome,
} from './client.ts';
import { FrameWriter } from './link-socket.ts';

type Pending = Readonly<{
  mutates: boolean;
  message: (bytes: Buffer) => void;
  /** Completes the call with an error, with the response of a unary call, or with undefined at the end of a stream. */
  settle: (outcome: ShoalError | Buffer | undefined) => void;
}>;

/**
 * The ping interval. Pings are sent while calls are pending, and after a call was abandoned without a response, because
 * the next call would wait on the same dead connection. If nothing is received before the next ping is due, the
 * connection is closed.
 */
const PING_MS = 2_000;

/** `remedy` is what to do if the server does not respond. */
type Peer = Readonly<{ name: string; remedy: string }>;

const LOCAL_MANAGER: Peer = {
  name: 'the manager on this host',
  remedy: 'try again, and check the load of the host and the log of shoald',
};

export type LinkClientOptions = Readonly<{
  pingMs?: number;
  /** The server, for error messages. The default is the manager process of this host. */
  peer?: Peer;
  /** The error message prefix for calls that fail because no connection could be established. */
  notConnected?: string;
}>;

type Open = {
  socket: Socket;
  writer: FrameWriter;
  isConnected: boolean;
  isAlive: boolean;
  /** Whether a call was abandoned and nothing has been received since. */
  isDoubted: boolean;
  /** Whether the connection was closed because of an unanswered ping. */
  isSilent?: true;
};

/** The connection and call ID through which a streaming call sends its requests, and a function that cancels it. */
type OpenCall = Readonly<{
  socket: Socket;
  writer: FrameWriter;
  call: number;
  abandon: (why: ShoalError) => void;
}>;
const NO_BYTES = new Uint8Array(0);

/** Number of buffered bytes above which a request stream waits for the connection to drain. */
const HIGH_WATER_BYTES = 64 * 1024;

/** Number of messages that the server can send ahead of the consumer of a response stream. */
const WINDOW_MESSAGES = 8;

const FIRST_CALL = 1;
const LAST_CALL = 0xffff_ffff;

/**
 * The client side of a link (shared/rpc/link-frames.ts). It connects on the first call, and reconnects on the first
 * call after the connection is lost. Calls are never retried.
 */
export class LinkClient {
  readonly #connect: () => Socket;
  readonly #pending = new Map<number, Pending>();
  #open: Open | undefined;
  #nextCall = FIRST_CALL;
  #isClosed = false;

  readonly #pingMs: number;
  #pings: NodeJS.Timeout | undefined;

  readonly #notConnected: string;
  readonly #peer: Peer;

  /** `connect` opens a socket. Nothing is written to the socket until it is connected and, for TLS, verified. */
  constructor(connect: () => Socket, options: LinkClientOptions = {}) {
    this.#connect = connect;
    this.#peer = options.peer ?? LOCAL_MANAGER;
    this.#pingMs = options.pingMs ?? PING_MS;
    this.#notConnected = options.notConnected ?? 'No connection established';
  }

  /** Makes a unary call. Rejects only with ShoalError, whose code is `cancelled` if the signal aborts. */
  async unary<Req, Res>(
    method: MethodDefinition<Req, Res>,
    request: Req,
    options: RpcOptions = {},
  ): Promise<Res> {
    const bytes = await this.#call(
      method.path,
      method.requestSerialize(request),
      options,
      rejectExtraResponse,
    );
    if (bytes === undefined) {
      throw new ShoalError('internal', `${method.path} returned no response message`);
    }
    return method.responseDeserialize(bytes);
  }

  /**
   * Makes a server-streaming call and yields the bytes of each response. A slow consumer applies backpressure to the
   * server without delaying other calls, and exiting the loop cancels the call. `deadlineMs` limits each wait for a
   * response, not the whole call. Throws only ShoalError.
   */
  async *stream<Req, Res>(
    method: MethodDefinition<Req, Res>,
    request: Req,
    { deadlineMs, ...options }: RpcOptions = {},
  ): AsyncGenerator<Buffer, void, void> {
    // The credit bounds this queue.
    const responses = new Channel<Buffer>(Number.POSITIVE_INFINITY);
    let active: OpenCall | undefined;
    let allowed = WINDOW_MESSAGES;
    const grant = () => active?.writer.put(LINK.credit, active.call, encodeCredit(allowed));
    const finish = (error?: unknown) => {
      active = undefined;
      if (error === undefined) responses.close();
      else responses.fail(error);
    };
    const onOpen = (open: OpenCall) => {
      active = open;
      grant();
    };
    const take = (bytes: Buffer) => void responses.offer(bytes);
    this.#call(method.path, method.requestSerialize(request), options, take, onOpen).then(
      () => finish(),
      finish,
    );
    let isWaiting = true;
    const timer =
      deadlineMs === undefined
        ? undefined
        : setTimeout(() => {
            if (isWaiting) active?.abandon(deadlineError(method.path, deadlineMs, false));
          }, deadlineMs);
    try {
      for await (const bytes of responses) {
        isWaiting = false;
        yield bytes;
        isWaiting = true;
        timer?.refresh();
        allowed += 1;
        // Each credit wakes the server, so grant half a window at a time.
        if (allowed % (WINDOW_MESSAGES / 2) === 0) grant();
      }
    } finally {
      clearTimeout(timer);
      active?.abandon(new ShoalError('cancelled', 'the caller closed the stream'));
    }
  }

  /**
   * Starts a bidirectional streaming call. Responses are buffered without limit, so the consumer must keep up. The
   * request stream ends only when the call does.
   */
  bidi<Req, Res>(method: MethodDefinition<Req, Res>): Omit<BidiCall<Req, Res>, 'end'> {
    const stop = new AbortController();
    const responses = new Channel<Res>(Number.POSITIVE_INFINITY);
    let openCall: OpenCall | undefined;
    const onOpen = (open: OpenCall) => {
      openCall = open;
    };
    const take = (bytes: Buffer) => void responses.offer(method.responseDeserialize(bytes));
    this.#call(method.path, NO_BYTES, { signal: stop.signal }, take, onOpen).then(
      () => responses.close(),
      (error) => responses.fail(error),
    );
    return {
      send: async (message) => {
        if (openCall === undefined) return; // The call never started, and `responses` reports why.
        const { socket, writer, call } = openCall;
        writer.put(LINK.request, call, method.requestSerialize(message));
        if (writer.waitingBytes > HIGH_WATER_BYTES) await drained(socket);
      },
      responses,
      cancel: () => stop.abort(new Error('the caller closed the stream')),
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#open?.socket.destroy();
  }

  #call(
    path: string,
    request: Uint8Array,
    options: RpcOptions,
    message: (bytes: Buffer) => void,
    onOpen?: (openCall: OpenCall) => void,
  ): Promise<Buffer | undefined> {
    const { signal, deadlineMs, mutates = false, metadata } = options;
    if (signal?.aborted) return Promise.reject(cancelledError(signal));
    if (this.#isClosed) {
      return Promise.reject(new ShoalError('unavailable', 'the RPC connection is closed'));
    }
    return new Promise((resolve, reject) => {
      const open = this.#connection();
      const { writer } = open;
      const call = this.#newCall();
      const settle = (outcome: ShoalError | Buffer | undefined) => {
        this.#pending.delete(call);
        this.#stopPingsWhenIdle();
        clearTimeout(timer);
        signal?.removeEventListener('abort', onAbort);
        if (outcome instanceof ShoalError) reject(outcome);
        else resolve(outcome);
      };
      const abandon = (why: ShoalError) => {
        writer.put(LINK.cancel, call);
        open.isDoubted = true;
        settle(why);
      };
      const onAbort = () => signal && abandon(cancelledError(signal));
      const timer =
        deadlineMs === undefined
          ? undefined
          : setTimeout(() => abandon(deadlineError(path, deadlineMs, mutates)), deadlineMs);
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#pending.set(call, { mutates, message, settle });
      this.#pings ??= setInterval(() => this.#ping(), this.#pingMs);
      writer.put(LINK.call, call, encodeCall({ path, deadlineMs, metadata }, request));
      onOpen?.({ socket: open.socket, writer, call, abandon });
    });
  }

  #ping(): void {
    const open = this.#open;
    if (open === undefined || !open.isConnected) return; // A connection attempt has its own timeout.
    if (open.isAlive) {
      open.isAlive = false;
      open.writer.put(LINK.ping, 0);
      return;
    }
    // After this process stalls, timers fire before I/O, so the pong may have arrived and still be unread.
    setImmediate(() => {
      if (open.isAlive) return;
      open.isSilent = true;
      open.socket.destroy();
    });
  }

  #stopPingsWhenIdle(): void {
    if (this.#pending.size > 0 || this.#open?.isDoubted) return;
    clearInterval(this.#pings);
    this.#pings = undefined;
    if (this.#open !== undefined) this.#open.isAlive = true;
  }

  #newCall(): number {
    while (this.#pending.has(this.#nextCall)) this.#advance();
    const call = this.#nextCall;
    this.#advance();
    return call;
  }

  #advance(): void {
    this.#nextCall = this.#nextCall === LAST_CALL ? FIRST_CALL : this.#nextCall + 1;
  }

  #connection() {
    if (this.#open !== undefined) return this.#open;
    const socket = this.#connect();
    const open: Open = {
      socket,
      writer: new FrameWriter(socket),
      isConnected: false,
      isAlive: true,
      isDoubted: false,
    };
    this.#open = open;
    socket.cork();
    const reader = new LinkReader(MESSAGE_MAX_BYTES);
    const take = (frame: LinkFrame) => this.#take(frame);
    let why = 'the connection was closed';
    socket.on(readyEvent(socket), () => {
      open.isConnected = true;
      socket.uncork();
    });
    socket.on('data', (chunk: Buffer) => {
      open.isAlive = true;
      open.isDoubted = false;
      try {
        reader.push(chunk, take);
      } catch (error) {
        socket.destroy(error instanceof Error ? error : undefined);
      }
      this.#stopPingsWhenIdle();
    });
    socket.on('error', (error) => {
      why = messageOf(error);
    });
    socket.on('close', () => {
      if (this.#open === open) this.#open = undefined;
      this.#lost(open, why);
      this.#stopPingsWhenIdle();
    });
    return open;
  }

  #take({ kind, call, payload }: LinkFrame): void {
    const pending = this.#pending.get(call);
    if (pending === undefined) return; // The call was cancelled before its response arrived.
    const bytes = payload as Buffer;
    if (kind === LINK.answer) pending.settle(bytes);
    else if (kind === LINK.end) pending.settle(undefined);
    else if (kind === LINK.error) pending.settle(errorOf(bytes));
    else if (kind === LINK.message) this.#message(call, pending, bytes);
  }

  #message(call: number, pending: Pending, bytes: Buffer): void {
    try {
      pending.message(bytes);
    } catch (cause) {
      this.#open?.writer.put(LINK.cancel, call);
      pending.settle(new ShoalError('internal', messageOf(cause), { cause }));
    }
  }

  /** Fails all pending calls after the connection is lost. Calls that were already sent may have been applied. */
  #lost({ isConnected, isSilent }: Open, cause: string): void {
    const { name, remedy } = this.#peer;
    const why = isSilent
      ? `${name} is not responding: ${remedy}`
      : `lost the connection to ${name}: ${cause}`;
    for (const { mutates, settle } of [...this.#pending.values()]) {
      if (isConnected && mutates) settle(unknownOutcome(why));
      else
        settle(
          new ShoalError('unavailable', isConnected ? why : `${this.#notConnected}: ${cause}`),
        );
    }
  }
}

function rejectExtraResponse(): void {
  throw new ShoalError('internal', 'expected one response, but received several');
}

/** Returns the event that signals a usable socket. A TLS socket is ready only after its handshake. */
function readyEvent(socket: Socket): 'connect' | 'secureConnect' {
  return 'encrypted' in socket ? 'secureConnect' : 'connect';
}

function deadlineError(path: string, deadlineMs: number, mutates: boolean): ShoalError {
  const why = `${path}: no response within ${deadlineMs} ms`;
  return mutates ? unknownOutcome(why) : new ShoalError('deadline-exceeded', why);
}

function errorOf(bytes: Buffer): ShoalError {
  const { code, details, metadata } = JSON.parse(bytes.toString()) as RpcStatus;
  return fromStatus({ code, details, metadata: (key) => metadata[key] });
}
