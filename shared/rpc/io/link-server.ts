import type { Socket } from 'node:net';
import { Channel } from '../../async/channel.ts';
import { ShoalError } from '../../errors.ts';
import { drained } from '../../io/drained.ts';
import type { Log } from '../../log.ts';
import type { CallContext } from '../call-context.ts';
import type { Caller } from '../caller.ts';
import { decodeCall, decodeCredit, LINK, type LinkFrame, LinkReader } from '../link-frames.ts';
import { loggedStatus, type RpcStatus } from '../status.ts';
import { MESSAGE_MAX_BYTES } from './client.ts';
import { FrameWriter } from './link-socket.ts';
import { SendWindow } from './link-window.ts';

/** Maximum number of concurrent calls per connection. Engine API clients rarely cause more than a few. */
const MAX_CALLS = 4_096;
/** Number of buffered bytes above which a response stream waits for the connection to drain. */
const HIGH_WATER_BYTES = 4 * 1024 * 1024;
/** Maximum number of unread requests per streaming call. */
const MAX_REQUESTS = 1_024;

/** A method handler for the link protocol, which works on serialized messages. */
export type LinkMethod =
  | Readonly<{
      kind: 'unary';
      serve: (request: Buffer, context: CallContext) => Promise<Uint8Array>;
    }>
  | Readonly<{
      kind: 'stream';
      serve: (request: Buffer, context: CallContext) => AsyncIterable<Uint8Array>;
    }>
  | Readonly<{
      kind: 'bidi';
      serve: (requests: AsyncIterable<Buffer>, context: CallContext) => AsyncIterable<Uint8Array>;
    }>;

/**
 * The server side of links (shared/rpc/link-frames.ts). It multiplexes unary and streaming calls on each connection. A
 * call costs about a tenth of the CPU of a gRPC call.
 */
export class LinkServer {
  readonly #methods = new Map<string, LinkMethod>();
  readonly #connections = new Set<LinkConnection>();
  readonly #log: Log;

  constructor(log: Log) {
    this.#log = log;
  }

  serve(path: string, method: LinkMethod): void {
    this.#methods.set(path, method);
  }

  /** Serves a connection until it closes. `callerOf` is evaluated for each new call. */
  accept(socket: Socket, callerOf: () => Caller | undefined): void {
    const connection = new LinkConnection(socket, this.#methods, callerOf, this.#log);
    this.#connections.add(connection);
    socket.once('close', () => this.#connections.delete(connection));
  }

  /** Waits up to `graceMs` for active calls to finish, then closes all connections. */
  async close(graceMs: number): Promise<void> {
    const finished = Promise.all([...this.#connections].map((connection) => connection.finish()));
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, graceMs);
    await Promise.race([finished, timeout]);
    clearTimeout(timer);
    for (const connection of this.#connections) connection.destroy();
  }
}

class LinkConnection {
  readonly #socket: Socket;
  readonly #methods: ReadonlyMap<string, LinkMethod>;
  readonly #callerOf: () => Caller | undefined;
  readonly #log: Log;
  readonly #writer: FrameWriter;
  readonly #calls = new Map<number, AbortController>();
  /** The request queues of streaming calls, by call ID. */
  readonly #requests = new Map<number, Channel<Buffer>>();
  /** The flow control state of response streams, by call ID. */
  readonly #windows = new Map<number, SendWindow>();
  #isClosing = false;
  #whenIdle: (() => void) | undefined;

  constructor(
    socket: Socket,
    methods: ReadonlyMap<string, LinkMethod>,
    callerOf: () => Caller | undefined,
    log: Log,
  ) {
    this.#socket = socket;
    this.#methods = methods;
    this.#callerOf = callerOf;
    this.#log = log;
    this.#writer = new FrameWriter(socket);
    const reader = new LinkReader(MESSAGE_MAX_BYTES);
    const take = (frame: LinkFrame) => this.#take(frame);
    socket.on('data', (chunk: Buffer) => {
      try {
        reader.push(chunk, take);
      } catch (error) {
        socket.destroy(error instanceof Error ? error : undefined);
      }
    });
    socket.on('error', (error) => log.debug('RPC connection failed', { error: error.message }));
    socket.on('close', () => {
      for (const call of this.#calls.values()) call.abort(gone());
      this.#calls.clear();
      this.#whenIdle?.();
    });
  }

  /** Stops accepting calls, and resolves when all active calls have finished. */
  finish(): Promise<void> {
    this.#isClosing = true;
    if (this.#calls.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#whenIdle = resolve;
    });
  }

  destroy(): void {
    this.#socket.destroySoon();
  }

  #take({ kind, call, payload }: LinkFrame): void {
    if (kind === LINK.call) {
      void this.#serve(call, payload);
      return;
    }
    if (kind === LINK.ping) this.#writer.put(LINK.pong, call);
    if (kind === LINK.request) this.#takeRequest(call, payload);
    if (kind === LINK.credit) this.#windows.get(call)?.allow(decodeCredit(payload));
    if (kind !== LINK.cancel) return; // Ignore other frame kinds, which a newer version may send.
    this.#calls.get(call)?.abort(gone());
    this.#end(call);
  }

  #takeRequest(call: number, payload: Uint8Array): void {
    const requests = this.#requests.get(call);
    if (requests === undefined) return; // The call has already ended.
    if (requests.isFull) {
      const why = `too many unread request messages in one call (limit ${MAX_REQUESTS})`;
      requests.fail(new ShoalError('resource-exhausted', why));
    } else requests.offer(payload as Buffer);
  }

  #requestsOf(call: number, signal: AbortSignal): Channel<Buffer> {
    const requests = new Channel<Buffer>(MAX_REQUESTS, signal);
    this.#requests.set(call, requests);
    return requests;
  }

  async #serve(call: number, payload: Uint8Array): Promise<void> {
    const controller = new AbortController();
    let path = '';
    try {
      const head = decodeCall(payload);
      path = head.path;
      const method = this.#methods.get(path);
      if (method === undefined) throw new ShoalError('unimplemented', `unknown RPC method ${path}`);
      if (this.#isClosing) throw new ShoalError('unavailable', 'this manager is shutting down');
      if (this.#calls.size >= MAX_CALLS) {
        throw new ShoalError(
          'resource-exhausted',
          `too many concurrent calls (limit ${MAX_CALLS})`,
        );
      }
      this.#calls.set(call, controller);
      const { deadlineMs, metadata } = head;
      const context: CallContext = {
        caller: this.#callerOf(),
        signal: controller.signal,
        metadata: (key) => metadata?.[key],
        peer: peerOf(this.#socket),
        deadlineAtMs: deadlineMs === undefined ? undefined : Date.now() + deadlineMs,
      };
      if (method.kind === 'unary') {
        const response = await method.serve(head.request, context);
        if (!controller.signal.aborted) this.#writer.put(LINK.answer, call, response);
      } else {
        const responses =
          method.kind === 'bidi'
            ? method.serve(this.#requestsOf(call, controller.signal), context)
            : method.serve(head.request, context);
        const window = new SendWindow();
        this.#windows.set(call, window);
        for await (const message of responses) {
          if (window.isFull) await window.opened(controller.signal);
          if (controller.signal.aborted) return;
          window.countMessage();
          this.#writer.put(LINK.message, call, message);
          if (this.#writer.waitingBytes > HIGH_WATER_BYTES) await drained(this.#socket);
        }
        if (!controller.signal.aborted) this.#writer.put(LINK.end, call);
      }
    } catch (error) {
      // A client that cancelled the call does not read its status.
      if (!controller.signal.aborted) this.#fail(call, loggedStatus(error, path, this.#log));
    } finally {
      this.#end(call, controller);
    }
  }

  #fail(call: number, status: RpcStatus): void {
    this.#writer.put(LINK.error, call, Buffer.from(JSON.stringify(status)));
  }

  #end(call: number, controller?: AbortController): void {
    if (controller !== undefined && this.#calls.get(call) !== controller) return;
    this.#calls.delete(call);
    this.#requests.get(call)?.close();
    this.#requests.delete(call);
    this.#windows.delete(call);
    if (this.#calls.size === 0) this.#whenIdle?.();
  }
}

/** Returns the client's `address:port`, or undefined for a Unix socket. */
function peerOf({ remoteAddress, remotePort }: Socket): string | undefined {
  return remoteAddress === undefined ? undefined : `${remoteAddress}:${remotePort}`;
}

function gone(): ShoalError {
  return new ShoalError('cancelled', 'the client disconnected or cancelled the call');
}
