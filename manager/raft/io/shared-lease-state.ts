import type { LeaseState } from '../node/ports.ts';

const EPOCH = 0;
const COMMIT_INDEX = 1;

/** A `LeaseState` in shared memory. */
export class SharedLeaseState implements LeaseState {
  readonly memory: SharedArrayBuffer;
  readonly #values: BigInt64Array;

  constructor(memory = new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#values = new BigInt64Array(memory);
  }

  get epoch(): number {
    return Number(Atomics.load(this.#values, EPOCH));
  }

  set epoch(epoch: number) {
    Atomics.store(this.#values, EPOCH, BigInt(epoch));
  }

  get commitIndex(): number {
    return Number(Atomics.load(this.#values, COMMIT_INDEX));
  }

  set commitIndex(index: number) {
    Atomics.store(this.#values, COMMIT_INDEX, BigInt(index));
  }
}
