import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from 'node:http2';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { ShoalError } from '../../../../shared/errors.ts';
import { drained } from '../../../../shared/io/drained.ts';
import { fromStatus } from '../../../../shared/rpc/status.ts';
import { GrpcMessages, grpcFrame } from '../grpc-frames.ts';
import type { Session, SessionCall, SessionCallOptions } from '../sessions.ts';

/** Flow control window of one call. It fits several file chunks, so that the client does not wait after each. */
const WINDOW_BYTES = 1024 * 1024;
/** Latest time to start the HTTP/2 handshake. Clients disconnect after 10 s without one. */
const HANDSHAKE_TIMEOUT_MS = 2_000;
/** Maximum bytes buffered before the handshake. A client sends only its HTTP/2 settings that early. */
const MAX_EARLY_BYTES = 1024;
const CLOSED = new ShoalError('cancelled', 'the client closed its session');

/** Header values by lowercase name. A repeated header keeps all of its values. */
export type SessionHeaders = Readonly<Record<string, readonly string[] | undefined>>;

/**
 * A session connection, on which the roles are reversed. The BuildKit client opens it and then acts as the gRPC server.
 * HTTP/2 starts with the first call, because buildx closes two of a build's three sessions unused.
 */
export class SessionConnection implements Session {
  readonly id: string;
  readonly name: string;
  readonly sharedKey: string;
  readonly closed: AbortSignal;
  readonly #methods: ReadonlySet<string> | undefined;
  readonly #connection: Socket | Duplex;
  readonly #closed = new AbortController();
  readonly #greeting = setTimeout(() => this.#connect(), HANDSHAKE_TIMEOUT_MS);
  #early = Buffer.alloc(0);
  #http2: ClientHttp2Session | undefined;

  constructor(headers: SessionHeaders, connection: Socket | Duplex) {
    const first = (name: string) => headers[`x-docker-expose-session-${name}`]?.[0] ?? '';
    this.id = first('uuid');
    this.name = first('name');
    this.sharedKey = first('sharedkey');
    const methods = headers['x-docker-expose-session-grpc-method'];
    this.#methods = methods && new Set(methods);
    this.closed = this.#closed.signal;
    this.#connection = connection;
    connection.on('error', this.#onClose).once('close', this.#onClose);
    // A connection emits `end` only while it is being read.
    connection.on('data', this.#onEarlyData).once('end', this.#onEarlyEnd).resume();
  }

  /**
   * Reports whether the client offers a method. Returns true if it lists no methods, since only a call can then find
   * out.
   */
  offers(method: string): boolean {
    return this.#methods?.has(method) ?? true;
  }

  call(method: string, { metadata = [], signal }: SessionCallOptions): SessionCall {
    signal.throwIfAborted();
    this.closed.throwIfAborted();
    const headers: OutgoingHttpHeaders = {
      ':method': 'POST',
      ':path': method,
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    for (const [name, value] of metadata) {
      const values = headers[name];
      if (Array.isArray(values)) values.push(value);
      else headers[name] = [value];
    }
    return new Call(this.#connect().request(headers, { signal }), signal);
  }

  #connect(): ClientHttp2Session {
    if (this.#http2 !== undefined) return this.#http2;
    clearTimeout(this.#greeting);
    const connection = this.#connection;
    connection.pause().off('data', this.#onEarlyData).off('end', this.#onEarlyEnd);
    if (this.#early.length > 0) connection.unshift(this.#early);
    const http2 = connect('http://localhost', {
      createConnection: () => connection,
      settings: { enablePush: false, initialWindowSize: WINDOW_BYTES },
    });
    http2.once('connect', () => {
      if (!http2.destroyed) http2.setLocalWindowSize(4 * WINDOW_BYTES);
    });
    http2.on('error', this.#onClose).once('close', this.#onClose);
    this.#http2 = http2;
    return http2;
  }

  readonly #onEarlyData = (chunk: Buffer) => {
    this.#early = Buffer.concat([this.#early, chunk]);
    if (this.#early.length > MAX_EARLY_BYTES) this.#connection.pause();
  };

  readonly #onEarlyEnd = () => {
    this.#onClose();
    this.#connection.destroy();
  };

  readonly #onClose = () => {
    clearTimeout(this.#greeting);
    this.#closed.abort(CLOSED);
  };
}

class Call implements SessionCall {
  readonly messages: AsyncIterable<Uint8Array>;
  readonly #stream: ClientHttp2Stream;
  #status: IncomingHttpHeaders = {};

  constructor(stream: ClientHttp2Stream, signal: AbortSignal) {
    this.#stream = stream;
    const take = (headers: IncomingHttpHeaders) => {
      if (headers['grpc-status'] !== undefined) this.#status = headers;
    };
    stream.on('response', take);
    stream.on('trailers', take);
    stream.on('error', () => undefined); // The reader of `messages` receives the error.
    this.messages = this.#read(signal);
  }

  async send(message: Uint8Array): Promise<void> {
    const stream = this.#stream;
    if (stream.destroyed || stream.writableEnded || stream.write(grpcFrame(message))) return;
    await drained(stream);
  }

  end(): void {
    this.#stream.end();
  }

  async *#read(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const messages = new GrpcMessages();
    try {
      for await (const chunk of this.#stream) {
        // Avoid `yield*`, which wraps each message in two more promises.
        for (const message of messages.push(chunk as Buffer)) yield message;
      }
    } catch (error) {
      signal.throwIfAborted();
      this.#check();
      if (error instanceof ShoalError) throw error;
      throw new ShoalError('cancelled', 'the client closed its session', { cause: error });
    }
    this.#check();
    messages.end();
  }

  /** Throws if the client returned an error status. */
  #check(): void {
    const code = Number(this.#status['grpc-status'] ?? '0');
    if (code === 0) return;
    const details = String(this.#status['grpc-message'] ?? '');
    throw fromStatus({ code, details: decodeText(details), metadata: () => undefined });
  }
}

function decodeText(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // Return an error message with invalid percent-encoding unchanged.
  }
}
