/** A leader transfers leadership if its state machine has pending entries and makes no progress for this long. */
const STUCK_TICKS = 150;

export type LeaderHealth = Readonly<{
  leads: boolean;
  diskFull: boolean;
  /** Last index handed to the state machine, and last index that it reported as applied. */
  handedOut: number;
  applied: number;
  /** Counter that increases during a snapshot restore, when `applied` does not move. */
  restored?: number;
}>;

/** Checks on every tick whether an unhealthy leader should transfer leadership while it still can. */
export class LeaderHealthCheck {
  readonly #electionTicks: number;
  #ticks = 0;
  #stuckTicks = 0;
  #seen: Readonly<{ applied: number; restored: number }> | undefined;

  /** A full or nearly full disk is reported once every `electionTicks`. */
  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks;
  }

  /** Returns the reason to transfer leadership, or undefined if this node is healthy or is not the leader. */
  tick({ leads, diskFull, handedOut, applied, restored = 0 }: LeaderHealth): string | undefined {
    this.#ticks++;
    // Check progress rather than backlog, because there is always a backlog under steady writes.
    const seen = this.#seen ?? { applied, restored };
    const isMoving = applied !== seen.applied || restored !== seen.restored;
    this.#seen = { applied, restored };
    this.#stuckTicks = leads && handedOut > applied && !isMoving ? this.#stuckTicks + 1 : 0;
    if (this.#stuckTicks >= STUCK_TICKS) {
      this.#stuckTicks = 0;
      return 'the state machine is not applying entries';
    }
    return leads && diskFull && this.#ticks % this.#electionTicks === 0
      ? 'the disk is full'
      : undefined;
  }
}
