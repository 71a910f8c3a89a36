import type { Healthcheck } from '../../../shared/gen/shoal/v1/objects.ts';

/** The result of one health probe. The exit code is -1 if the probe could not run or timed out. */
export type ProbeRecord = Readonly<{
  startedAtMs: number;
  endedAtMs: number;
  exitCode: number;
  output: string;
}>;

/** The health of one container, as Docker shows it. */
export type HealthView = Readonly<{
  status: 'starting' | 'healthy' | 'unhealthy';
  /** Number of consecutive failures, excluding those in the start period. */
  failingStreak: number;
  /** The most recent probes, oldest first. */
  log: readonly ProbeRecord[];
  check: Healthcheck;
}>;

/** Number of probes to keep. Docker keeps the same number. */
const LOG_MAX_PROBES = 5;

/**
 * Stores the health check results of this host's containers in memory. After a daemon restart, the checks start over.
 */
export class HealthStore {
  readonly #views = new Map<string, HealthView>();
  readonly #changed: (containerId: string, status: HealthView['status']) => void;

  /** `changed` is called when a container becomes healthy or unhealthy. */
  constructor(
    changed: (containerId: string, status: HealthView['status']) => void = () => undefined,
  ) {
    this.#changed = changed;
  }

  /** Returns a container's health, or undefined if it has no health check. */
  get(containerId: string): HealthView | undefined {
    return this.#views.get(containerId);
  }

  begin(containerId: string, check: Healthcheck): void {
    this.#views.set(containerId, { status: 'starting', failingStreak: 0, log: [], check });
  }

  record(
    containerId: string,
    probe: ProbeRecord,
    now: Pick<HealthView, 'status' | 'failingStreak'>,
  ): void {
    const known = this.#views.get(containerId);
    if (known === undefined) return;
    const log = [...known.log, probe].slice(-LOG_MAX_PROBES);
    this.#views.set(containerId, { ...known, ...now, log });
    if (now.status !== known.status) this.#changed(containerId, now.status);
  }

  /** Drops the results of a removed container. */
  forget(containerId: string): void {
    this.#views.delete(containerId);
  }
}
