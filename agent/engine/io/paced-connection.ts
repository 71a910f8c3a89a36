import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/** Ends the head of a request. A body may hold it too: it is then given in more pieces than needed. */
const HEAD_END = Buffer.from('\r\n\r\n');
/** What a client says first that speaks HTTP/2 without asking. */
const HTTP2_PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\n');

type Request = Pick<IncomingMessage, 'complete' | 'once'>;
type Response = Pick<ServerResponse, 'once'>;
type Callback = (error?: Error | null) => void;

/**
 * A client's connection that gives the HTTP parser one request at a time. Node reads on while an answer is made: a
 * client that sends thousands of requests and takes no answer would have all of them carried out at once. Here the next
 * one is given when the answer before it was taken; until then it stays in the socket, and the client has to wait.
 */
export class PacedConnection extends Duplex {
  readonly #socket: Socket;
  readonly #onHttp2: (() => void) | undefined;
  /** Received, and not given yet: at most one chunk of the socket. */
  #held: Buffer | undefined;
  #isWanted = false;
  #isFirst = true;
  #hasEnded = false;
  /** The one that was given last, until its answer is taken. */
  #request: Request | undefined;
  #hasAnswered = false;
  #isRaw = false;
  #answered: Promise<void> = Promise.resolve();

  /** `onHttp2` is called in place of the parser when the client begins with HTTP/2. */
  constructor(socket: Socket, onHttp2?: () => void) {
    // Nothing is read ahead: whether the next request may be given is known when the parser asks for it.
    super({ allowHalfOpen: true, readableHighWaterMark: 0 });
    this.#socket = socket;
    this.#onHttp2 = onHttp2;
    socket.on('data', this.#onData);
    socket.once('end', this.#onEnd);
    socket.on('timeout', () => this.emit('timeout'));
    socket.on('error', (error) => this.destroy(error)); // TLS may have more than one
    socket.once('close', () => this.destroy());
  }

  /** An answer was taken, and no request has come since. */
  get isIdle(): boolean {
    return this.#hasAnswered && this.#request === undefined && !this.#isRaw;
  }

  /** To be called as the parser gives a request. Resolves when the answers before it were taken. */
  turn(request: Request, response: Response): Promise<void> {
    const before = this.#answered;
    this.#request = request;
    this.#answered = new Promise((resolve) => {
      response.once('close', () => {
        if (this.#request === request) this.#request = undefined;
        this.#hasAnswered = true;
        resolve();
        this.#give();
      });
    });
    return before;
  }

  /** From here on the bytes belong to no parser: they are given as they come. */
  upgraded(): void {
    this.#isRaw = true;
    this.#give();
  }

  /**
   * The client's own socket with all that was not given yet, for a protocol that is served faster without us. It takes this
   * connection along when it closes.
   */
  release(): Socket {
    this.#isRaw = true; // never idle again
    const socket = this.#socket;
    socket.off('data', this.#onData);
    socket.off('end', this.#onEnd);
    socket.pause();
    socket.setTimeout(0);
    socket.allowHalfOpen = false; // HTTP/2 has no use for one half: else it would not see the client go
    if (this.#held !== undefined) socket.unshift(this.#held);
    this.#held = undefined;
    return socket;
  }

  /** As of a socket: the HTTP server closes idle connections by it. */
  setTimeout(timeoutMs: number, listener?: () => void): this {
    if (listener !== undefined) this.once('timeout', listener);
    this.#socket.setTimeout(timeoutMs);
    return this;
  }

  /** Ends once all was written, also when the client does not end its half. */
  destroySoon(): void {
    if (this.#request?.complete === false) {
      // Closing now would fail the client's next write before it reads the response. The server limits this wait.
      this.#request.once('end', () => this.destroySoon());
      this.end();
      return;
    }
    if (this.writableFinished) this.destroy();
    else this.once('finish', () => this.destroy()).end();
  }

  override _read(): void {
    this.#isWanted = true;
    this.#give();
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
    this.#held = undefined;
    this.#socket.destroy();
    done(error);
  }

  readonly #onData = (chunk: Buffer) => {
    this.#held = this.#held === undefined ? chunk : Buffer.concat([this.#held, chunk]);
    this.#give();
    if (this.#held !== undefined) this.#socket.pause();
  };

  readonly #onEnd = () => {
    this.#hasEnded = true;
    this.#give();
  };

  /** The next piece, if it is wanted and may be given: it holds the end of one request's head at most. */
  #give(): void {
    if (!this.#isWanted || this.destroyed) return;
    const held = this.#held;
    if (held === undefined) {
      if (!this.#hasEnded) return;
      this.#isWanted = false;
      this.push(null);
      return;
    }
    if (!this.#isRaw && this.#request?.complete === true) return;
    if (this.#isFirst && this.#onHttp2 !== undefined && isHttp2(held)) {
      this.#isWanted = false;
      this.#onHttp2();
      return;
    }
    this.#isFirst = false;
    const headEnd = this.#isRaw ? -1 : held.indexOf(HEAD_END);
    const length = headEnd < 0 ? held.length : headEnd + HEAD_END.length;
    this.#isWanted = false;
    this.#held = length === held.length ? undefined : held.subarray(length);
    if (this.#held === undefined) this.#socket.resume();
    this.push(held.subarray(0, length));
  }
}

function isHttp2(data: Buffer): boolean {
  return data.subarray(0, HTTP2_PREFACE.length).equals(HTTP2_PREFACE);
}
