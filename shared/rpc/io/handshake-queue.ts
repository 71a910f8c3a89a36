import type { Socket } from 'node:net';
import type { Clock } from '../../clock.ts';
import { Pacer } from '../../pacer.ts';

/** Maximum number of waiting connections, each of which holds a file descriptor. */
const MAX_WAITING = 4_096;
/** A connection that has waited this long is closed, because its client has given up. */
const MAX_WAIT_MS = 20_000;

type Waiting<S> = Readonly<{ socket: S; sinceMs: number }>;

/**
 * Paces the TLS handshakes of accepted connections, so that a surge of them cannot starve the established ones.
 *
 * The newest connection goes first. In arrival order, a queue that is longer than the clients' timeout would spend
 * every handshake on a client that has already given up, and would never get shorter.
 */
export class HandshakeQueue<S extends Pick<Socket, 'destroy'> = Socket> {
  readonly #clock: Clock;
  readonly #pacer: Pacer;
  readonly #waiting: Waiting<S>[] = [];

  constructor(clock: Clock, startHandshake: (socket: S) => void) {
    this.#clock = clock;
    this.#pacer = new Pacer(clock, () => {
      this.#closeExpired();
      const newest = this.#waiting.pop();
      if (newest !== undefined) startHandshake(newest.socket);
      return newest !== undefined;
    });
  }

  /** Queues a connection, which must be paused. */
  add(socket: S): void {
    if (this.#waiting.length >= MAX_WAITING) this.#waiting.shift()?.socket.destroy();
    this.#waiting.push({ socket, sinceMs: this.#clock.monotonicMs() });
    this.#pacer.poll();
  }

  /** Closes the waiting connections. */
  close(): void {
    for (const { socket } of this.#waiting.splice(0)) socket.destroy();
  }

  #closeExpired(): void {
    const expiredMs = this.#clock.monotonicMs() - MAX_WAIT_MS;
    while ((this.#waiting[0]?.sinceMs ?? Number.POSITIVE_INFINITY) <= expiredMs) {
      this.#waiting.shift()?.socket.destroy();
    }
  }
}
