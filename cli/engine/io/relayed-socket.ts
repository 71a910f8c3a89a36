import { type ClientHttp2Stream, constants } from 'node:http2';
import { Duplex } from 'node:stream';
import { ConnectionLostError } from './connection.ts';

type Done = (error?: Error | null) => void;

/**
 * One connection to the daemon through the relay. An HTTP/2 stream also ends normally when it is cancelled. This socket
 * reports an error instead, so that truncated output is never mistaken for complete output.
 */
export class RelayedSocket extends Duplex {
  /** Number of bytes sent and received. */
  transferredBytes = 0;
  readonly #stream: ClientHttp2Stream;
  /** Whether the HTTP client has finished its exchange. */
  #isFree = false;

  constructor(stream: ClientHttp2Stream, url: string) {
    super({ allowHalfOpen: false });
    this.#stream = stream;
    const fail = () =>
      this.destroy(
        new ConnectionLostError(`the daemon at ${url} closed the connection unexpectedly`),
      );
    stream.on('error', fail);
    stream.on('data', (chunk: Buffer) => {
      this.transferredBytes += chunk.length;
      if (!this.destroyed && !this.push(chunk)) stream.pause();
    });
    stream.once('end', () => (stream.rstCode ? fail() : this.push(null)));
    this.once('free', () => {
      this.#isFree = true;
    });
  }

  /** Implements Socket.setTimeout, which HTTP responses use. */
  setTimeout(timeoutMs: number): this {
    this.#stream.setTimeout(timeoutMs, () => this.emit('timeout'));
    return this;
  }

  override _read(): void {
    this.#stream.resume();
  }

  override _write(chunk: Buffer, _encoding: string, done: Done): void {
    this.transferredBytes += chunk.length;
    this.#stream.write(chunk, done);
  }

  override _writev(chunks: { chunk: Buffer }[], done: Done): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), 'buffer', done);
  }

  override _final(done: Done): void {
    this.#stream.end(done);
  }

  override _destroy(error: Error | null, done: Done): void {
    const isFinished = this.#isFree || (this.readableEnded && this.writableFinished);
    if (isFinished) this.#stream.end().resume();
    else {
      this.#stream.close(constants.NGHTTP2_CANCEL);
      // close() waits for pending writes, which a daemon that has stopped reading would never accept.
      this.#stream.destroy();
    }
    done(error);
  }
}
