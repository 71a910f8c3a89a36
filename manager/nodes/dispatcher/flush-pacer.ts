import type { Clock, Timer } from '../../../shared/clock.ts';

/** Pause after a flush for each session in it. A message costs about 0.05 ms, so sending uses about a sixth of a core. */
const PAUSE_PER_SESSION_MS = 0.3;
const MAX_PAUSE_MS = 250;
/** While changes keep arriving, the minimum pause doubles from the first to the second of these values. */
const FIRST_PAUSE_MS = 2;
const BUSY_PAUSE_MS = 16;
/** Maximum number of sessions that are flushed in one turn of the event loop. */
const SESSIONS_PER_TURN = 256;

export interface Flushable {
  flush(): void;
}

/**
 * Decides when sessions send their pending changes. A change on an idle manager is sent immediately. Each flush is
 * followed by a pause that grows with the number of sessions, and the changes during the pause are batched. All due
 * sessions are flushed together, so that they have the same cursor and share their frames.
 */
export class FlushPacer {
  readonly #clock: Clock;
  readonly #takeDue: () => readonly Flushable[];
  #timer: Timer | undefined;
  #minPauseMs = FIRST_PAUSE_MS;

  /** `takeDue` returns the sessions that have had changes since its last call. */
  constructor(clock: Clock, takeDue: () => readonly Flushable[]) {
    this.#clock = clock;
    this.#takeDue = takeDue;
  }

  /** Flushes the due sessions now, or at the end of the current pause. */
  request(): void {
    if (this.#timer === undefined) this.#start(FIRST_PAUSE_MS);
  }

  close(): void {
    this.#timer?.cancel();
  }

  #start(minPauseMs: number): void {
    this.#timer = undefined;
    this.#minPauseMs = minPauseMs;
    const due = this.#takeDue();
    if (due.length > 0) this.#flushFrom(due, 0);
  }

  #flushFrom(due: readonly Flushable[], start: number): void {
    const end = start + SESSIONS_PER_TURN;
    for (const session of due.slice(start, end)) session.flush();
    if (end < due.length) {
      this.#timer = this.#clock.after(0, () => this.#flushFrom(due, end));
      return;
    }
    const loadMs = Math.min(MAX_PAUSE_MS, Math.floor(due.length * PAUSE_PER_SESSION_MS));
    this.#timer = this.#clock.after(Math.max(this.#minPauseMs, loadMs), () =>
      this.#start(Math.min(BUSY_PAUSE_MS, 2 * this.#minPauseMs)),
    );
  }
}
