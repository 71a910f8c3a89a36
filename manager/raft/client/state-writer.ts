import type { Clock, Timer } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ToNode } from '../node/protocol.ts';
import type { StateMachine } from './consensus.ts';

/** Fraction of this thread's time spent on encoding a snapshot. The rest is left for writes. */
const SHARE = 0.125;
/** Limits the pause, because time spent waiting for a CPU is also measured as work. */
const MAX_PAUSE_MS = 50;

export type StateWriterPorts = Readonly<{
  stateMachine: StateMachine;
  clock: Clock;
  send: (message: ToNode) => void;
  /** Called if the state machine throws. */
  fatal: (error: Error) => void;
}>;

/**
 * Encodes the state for a snapshot in the background and pauses after each chunk. All members take a snapshot at the
 * same index, so encoding at full speed would delay the same writes on all of them.
 */
export class StateWriter {
  readonly #ports: StateWriterPorts;
  #pause: Timer | undefined;

  constructor(ports: StateWriterPorts) {
    this.#ports = ports;
  }

  /** Starts a snapshot of the current state, which must correspond to `index`. */
  begin(index: number): void {
    this.stop();
    const chunks = this.#ports.stateMachine.snapshot()[Symbol.iterator]();
    this.#ports.send({ kind: 'snapshot-begin', index });
    this.#next(chunks);
  }

  stop(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
  }

  #next(chunks: Iterator<Uint8Array>): void {
    const { clock, send, fatal } = this.#ports;
    const startMs = clock.monotonicMs();
    try {
      const { done, value } = chunks.next();
      if (done === true) {
        send({ kind: 'snapshot-end', ok: true });
        return;
      }
      // Copy the chunk, because its buffer is transferred and it may be a view into a larger one.
      send({ kind: 'snapshot-chunk', chunk: new Uint8Array(value) });
    } catch (error) {
      send({ kind: 'snapshot-end', ok: false });
      fatal(error instanceof Error ? error : new Error(messageOf(error)));
      return;
    }
    const workedMs = clock.monotonicMs() - startMs;
    const pauseMs = Math.min(MAX_PAUSE_MS, workedMs * (1 / SHARE - 1));
    this.#pause = clock.after(pauseMs, () => this.#next(chunks));
  }
}
