import { doubledMs } from '../../../shared/async/backoff.ts';
import type { Clock, Timer } from '../../../shared/clock.ts';
import type { RaftId } from '../core/types.ts';

/** Backoff for sending a snapshot to a member. It applies from the second consecutive failure. */
const PAUSES = { firstMs: 1_000, lastMs: 5_000 };

export type SnapshotBackoffPorts = Readonly<{
  clock: Clock;
  report: (to: RaftId, ok: boolean) => void;
}>;

/**
 * Reports the results of snapshot transfers to the core, and delays repeated failures. The core retries after the next
 * heartbeat, so without a backoff a member that cannot store the snapshot (for example, because its disk is full) would
 * be sent the whole state several times per second.
 */
export class SnapshotBackoff {
  readonly #ports: SnapshotBackoffPorts;
  readonly #failures = new Map<RaftId, number>();
  readonly #pauses = new Map<RaftId, Timer>();

  constructor(ports: SnapshotBackoffPorts) {
    this.#ports = ports;
  }

  /** Discards the delayed result of the previous transfer when a new one starts. */
  begun(to: RaftId): void {
    this.#pauses.get(to)?.cancel();
    this.#pauses.delete(to);
  }

  ended(to: RaftId, ok: boolean): void {
    const { clock, report } = this.#ports;
    this.begun(to);
    if (ok) {
      this.#failures.delete(to);
      report(to, true);
      return;
    }
    const before = this.#failures.get(to) ?? 0;
    this.#failures.set(to, before + 1);
    if (before === 0) {
      report(to, false);
      return;
    }
    const pause = clock.after(doubledMs(before, PAUSES), () => {
      this.#pauses.delete(to);
      report(to, false);
    });
    this.#pauses.set(to, pause);
  }

  /** Cancels all delayed reports when this member steps down or stops. */
  stop(): void {
    for (const pause of this.#pauses.values()) pause.cancel();
    this.#pauses.clear();
    this.#failures.clear();
  }
}
