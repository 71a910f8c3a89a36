import type { Socket } from 'node:net';
import { Pacer } from '../../async/pacer.ts';
import type { Clock } from '../../clock.ts';

/** Maximum number of waiting connections, each of which holds a file descriptor. */
const MAX_WAITING = 4_096;
/** A connection that has waited this long is closed, because its client has given up. */
const MAX_WAIT_MS = 40_000;
/** One in this many handshakes goes to the oldest connection, so that a steady stream of new ones cannot starve it. */
const OLDEST_EVERY = 4;

type Waiting<S> = Readonly<{ socket: S; sinceMs: number }>;

/**
 * Paces the TLS handshakes of accepted connections, so that a surge of them cannot starve the established ones.
 *
 * Most handshakes go to the newest connection. In arrival order, a queue that is longer than the clients' timeout would spend
 * every handshake on a client that has already given up, and would never get shorter.
 */
export class HandshakeQueue<S extends Pick<Socket, 'destroy'> = Socket> {
  readonly #clock: Clock;
  readonly #pacer: Pacer;
  readonly #waiting: Waiting<S>[] = [];
  #started = 0;

  constructor(clock: Clock, startHandshake: (socket: S) => void) {
    this.#clock = clock;
    this.#pacer = new Pacer(clock, () => {
      this.#closeExpired();
      const next = this.#started % OLDEST_EVERY === 0 ? this.#waiting.shift() : this.#waiting.pop();
      if (next === undefined) return false;
      this.#started++;
      startHandshake(next.socket);
      return true;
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
