import type { Pulse } from '../node/ports.ts';

/** A `Pulse` in shared memory. It stores system-wide monotonic time, because each thread's clock has its own origin. */
export class SharedPulse implements Pulse {
  readonly memory: SharedArrayBuffer;
  /** Time of the last contact with the leader in nanoseconds, or 0 if there has been none. */
  readonly #lastContact: BigInt64Array;

  constructor(memory = new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#lastContact = new BigInt64Array(memory);
  }

  heard(silentMs: number): void {
    Atomics.store(
      this.#lastContact,
      0,
      process.hrtime.bigint() - BigInt(Math.round(silentMs * 1e6)),
    );
  }

  silentMs(): number {
    const contactAt = Atomics.load(this.#lastContact, 0);
    return contactAt === 0n
      ? Number.POSITIVE_INFINITY
      : Number(process.hrtime.bigint() - contactAt) / 1e6;
  }
}
