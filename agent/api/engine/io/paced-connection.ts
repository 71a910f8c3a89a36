import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/** Time for a handler to deliver the input that is still queued when a half-closed connection closes. */
export const UNDELIVERED_INPUT_MS = 300_000;
/**
 * Marks the end of a request's headers. If this sequence also occurs in a body, the body is merely split into extra
 * chunks.
 */
const HEAD_END = Buffer.from('\r\n\r\n');
/** The first bytes from a client that starts HTTP/2 without an upgrade request. */
const HTTP2_PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\n');

type Request = Pick<IncomingMessage, 'complete' | 'once'>;
type Response = Pick<ServerResponse, 'once'>;
type Callback = (error?: Error | null) => void;

/**
 * Wraps a client connection so that the HTTP parser receives one request at a time. Node keeps parsing while a response
 * is pending, so a client that pipelined thousands of requests without reading would have all of them executed at once.
 * This class passes on the next request only after the previous response was sent. Until then the data stays in the
 * socket, which applies backpressure.
 */
export class PacedConnection extends Duplex {
  readonly #socket: Socket;
  readonly #onHttp2: (() => void) | undefined;
  /** Data that was received but not yet passed to the parser. It is at most one socket chunk. */
  #buffered: Buffer | undefined;
  #isReadRequested = false;
  #isFirst = true;
  #hasEnded = false;
  /** The current request, until its response has been sent. */
  #request: Request | undefined;
  #hasAnswered = false;
  #isRaw = false;
  #answered: Promise<void> = Promise.resolve();

  /** If the client starts with the HTTP/2 preface, `onHttp2` is called and the parser receives nothing. */
  constructor(socket: Socket, onHttp2?: () => void) {
    // Disable read-ahead, because whether the next request can be passed on must be decided when the parser asks for
    // it.
    super({ allowHalfOpen: true, readableHighWaterMark: 0 });
    this.#socket = socket;
    this.#onHttp2 = onHttp2;
    socket.on('data', this.#onData);
    socket.once('end', this.#onEnd);
    socket.on('timeout', () => this.emit('timeout'));
    socket.on('error', (error) => this.destroy(error)); // Not once(), because a TLS socket can emit several errors.
    socket.once('close', () => {
      if (this.destroyed || !(this.#isRaw && this.#hasEnded && this.writableEnded))
        return void this.destroy();
      // Both directions have ended regularly. This stream closes when its remaining input has been read.
      const late = setTimeout(() => this.destroy(), UNDELIVERED_INPUT_MS).unref();
      this.once('close', () => clearTimeout(late));
    });
  }

  /** Whether a response has been sent and no request has arrived since. */
  get isIdle(): boolean {
    return this.#hasAnswered && this.#request === undefined && !this.#isRaw;
  }

  /** Registers a request that the parser emitted. Resolves when all earlier responses have been sent. */
  waitForTurn(request: Request, response: Response): Promise<void> {
    const before = this.#answered;
    this.#request = request;
    this.#answered = new Promise((resolve) => {
      response.once('close', () => {
        if (this.#request === request) this.#request = undefined;
        this.#hasAnswered = true;
        resolve();
        this.#deliver();
      });
    });
    return before;
  }

  /** Disables pacing after a protocol upgrade. Data is then passed on as it arrives. */
  upgraded(): void {
    this.#isRaw = true;
    this.#deliver();
  }

  /**
   * Returns the underlying socket with any unread data, for a protocol that runs faster without this wrapper. Closing
   * the socket also destroys the wrapper.
   */
  release(): Socket {
    this.#isRaw = true; // The connection must never count as idle again.
    const socket = this.#socket;
    socket.off('data', this.#onData);
    socket.off('end', this.#onEnd);
    socket.pause();
    socket.setTimeout(0);
    socket.allowHalfOpen = false; // With a half-open socket, HTTP/2 would not notice that the client disconnected.
    if (this.#buffered !== undefined) socket.unshift(this.#buffered);
    this.#buffered = undefined;
    return socket;
  }

  /** Implements Socket.setTimeout, which the HTTP server uses to close idle connections. */
  setTimeout(timeoutMs: number, listener?: () => void): this {
    if (listener !== undefined) this.once('timeout', listener);
    this.#socket.setTimeout(timeoutMs);
    return this;
  }

  /** Closes the connection after all data is written, even if the client keeps its side open. */
  destroySoon(): void {
    if (this.#request?.complete === false) {
      // The request is still arriving. Closing now would fail the client's next write before it reads the response.
      // `EngineServer` limits the wait for the rest of the request.
      this.#request.once('end', () => this.destroySoon());
      this.end();
      return;
    }
    if (this.writableFinished) this.destroy();
    else this.once('finish', () => this.destroy()).end();
  }

  override _read(): void {
    this.#isReadRequested = true;
    this.#deliver();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: Callback): void {
    this.#socket.write(chunk, done);
  }

  override _writev(chunks: { chunk: Buffer }[], done: Callback): void {
    this.#socket.cork();
    chunks.forEach(({ chunk }, i) => {
      this.#socket.write(chunk, i === chunks.length - 1 ? done : undefined);
    });
    this.#socket.uncork();
  }

  override _final(done: Callback): void {
    this.#socket.end(done);
  }

  override _destroy(error: Error | null, done: Callback): void {
    this.#buffered = undefined;
    this.#socket.destroy();
    done(error);
  }

  readonly #onData = (chunk: Buffer) => {
    this.#buffered = this.#buffered === undefined ? chunk : Buffer.concat([this.#buffered, chunk]);
    this.#deliver();
    if (this.#buffered !== undefined) this.#socket.pause();
  };

  readonly #onEnd = () => {
    this.#hasEnded = true;
    this.#deliver();
  };

  /**
   * Passes the next chunk to the parser if it requested one and pacing allows it. A chunk never extends past the end of
   * a request's headers.
   */
  #deliver(): void {
    if (!this.#isReadRequested || this.destroyed) return;
    const held = this.#buffered;
    if (held === undefined) {
      if (!this.#hasEnded) return;
      this.#isReadRequested = false;
      this.push(null);
      return;
    }
    if (!this.#isRaw && this.#request?.complete === true) return;
    if (this.#isFirst && this.#onHttp2 !== undefined && isHttp2(held)) {
      this.#isReadRequested = false;
      this.#onHttp2();
      return;
    }
    this.#isFirst = false;
    const headEnd = this.#isRaw ? -1 : held.indexOf(HEAD_END);
    const length = headEnd < 0 ? held.length : headEnd + HEAD_END.length;
    this.#isReadRequested = false;
    this.#buffered = length === held.length ? undefined : held.subarray(length);
    if (this.#buffered === undefined) this.#socket.resume();
    this.push(held.subarray(0, length));
  }
}

function isHttp2(data: Buffer): boolean {
  return data.subarray(0, HTTP2_PREFACE.length).equals(HTTP2_PREFACE);
}
