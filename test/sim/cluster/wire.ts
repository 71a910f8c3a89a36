import { ShoalError } from '../../../shared/errors.ts';
import type { Process, World } from './world.ts';

const RESEND_MS = 400;
/** After this many retransmissions, the connection is dead. Neither end is notified. */
const MOST_RESENDS = 25;

/** One direction of a TCP connection. Delivery is ordered, and is delayed while the link is cut. */
export class Wire {
  readonly #world: World;
  readonly #from: Process;
  readonly #to: Process;
  readonly #queue: (() => void)[] = [];

  constructor(world: World, from: Process, to: Process) {
    this.#world = world;
    this.#from = from;
    this.#to = to;
  }

  /** Runs `arrive` in the receiving process. */
  send(arrive: () => void): void {
    if (!this.#from.isAlive || this.#queue.push(arrive) > 1) return;
    const { random, network } = this.#world;
    this.#deliver(random.between(1, network.faults.maxDelayMs), 0);
  }

  #deliver(delayMs: number, resends: number): void {
    this.#to.after(delayMs, () => {
      if (!this.#world.network.isCut(this.#from.host, this.#to.host)) {
        for (const arrive of this.#queue.splice(0)) arrive();
      } else if (resends < MOST_RESENDS && this.#from.isAlive) {
        this.#deliver(RESEND_MS, resends + 1);
      }
    });
  }
}

/** The receiving end of a stream. */
export class Inbox<T> {
  readonly #items: T[] = [];
  #wake: () => void = () => undefined;
  #isClosed = false;
  #error: Error | undefined;

  put(item: T): void {
    if (!this.#isClosed) this.#items.push(item);
    this.#wake();
  }

  close(error?: Error): void {
    if (!this.#isClosed) this.#error = error;
    this.#isClosed = true;
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    for (;;) {
      const item = this.#items.shift();
      if (item !== undefined) yield item;
      else if (this.#error !== undefined) throw this.#error;
      else if (this.#isClosed) return;
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }
}

/** Simulates a unary RPC. The call can still take effect after its deadline. */
export function call<T>(
  world: World,
  [from, to]: readonly [Process, Process],
  deadlineMs: number,
  serve: () => Promise<T>,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const late = from.after(deadlineMs, () =>
      reject(new ShoalError('deadline-exceeded', `${to.host} did not answer`)),
    );
    new Wire(world, from, to).send(() => {
      const outcome = serve();
      const answer = () =>
        new Wire(world, to, from).send(() => {
          late.cancel();
          outcome.then(resolve, reject);
        });
      outcome.then(answer, answer);
    });
  });
}
