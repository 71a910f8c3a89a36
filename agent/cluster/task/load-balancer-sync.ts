import { within } from '../../../shared/async/within.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { DataPlane } from '../../network/model/types.ts';

/**
 * Maximum wait for the data plane, so that a broken one cannot block stops forever. An update takes 0.1 s, or a few
 * seconds on a busy host.
 */
const SYNC_TIMEOUT_MS = 10_000;

export type AppliedRevisions = Pick<DataPlane, 'appliedRevision' | 'onApplied'>;

/** Waits until a revision has been applied, for at most `timeoutMs`. */
export async function untilApplied(
  source: AppliedRevisions,
  revision: number,
  clock: Clock,
  timeoutMs: number,
): Promise<void> {
  if (source.appliedRevision >= revision) return;
  const applied = Promise.withResolvers<void>();
  const unsubscribe = source.onApplied((now) => {
    if (now >= revision) applied.resolve();
  });
  await within(clock, timeoutMs, applied.promise);
  unsubscribe();
}

/**
 * Tracks whether this host's load balancing tables are up to date. Before a task stops, the managers wait for all hosts
 * to remove it from their tables (`drain.ts`), but they do not wait for a host that is down. When such a host
 * reconnects, its first assignments can stop tasks that its own tables still route to.
 */
export class LoadBalancerSync {
  readonly #dataPlane: AppliedRevisions;
  readonly #clock: Clock;
  #renewal: Promise<void> | undefined;

  constructor(dataPlane: AppliedRevisions, clock: Clock) {
    this.#dataPlane = dataPlane;
    this.#clock = clock;
  }

  /**
   * Records that a complete assignment set arrived with this revision. This host's load balancing tables may be stale
   * until the data plane has applied that revision.
   */
  renewed(revision: number): void {
    const renewal = untilApplied(this.#dataPlane, revision, this.#clock, SYNC_TIMEOUT_MS).then(
      () => {
        if (this.#renewal === renewal) this.#renewal = undefined;
      },
    );
    this.#renewal = renewal;
  }

  /**
   * Waits until this host's load balancing tables reflect the last complete assignment set. Returns false if they
   * already did.
   */
  async caughtUp(): Promise<boolean> {
    const renewal = this.#renewal;
    await renewal;
    return renewal !== undefined;
  }
}
