import { cronOf } from '../../../shared/model/jobs/cron-labels.ts';
import {
  type LeaderDeps,
  type LoopBody,
  type Round,
  runLeaderLoop,
  type Unit,
} from '../../model/loop/loop.ts';
import { updateAction } from '../../store/tables.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { decideCron } from './cron.ts';

/**
 * Maximum sleep time. Timers do not follow wall clock changes, so this limits how long a clock change goes unnoticed.
 */
const MAX_SLEEP_MS = 3600_000;
const MESSAGES = {
  run: 'starting scheduled job run',
  skip: 'skipping scheduled job run: the previous run has not finished',
  miss: 'a job missed its schedule by more than cron.catch-up',
  reset: 'resetting job schedule: the last run was recorded with an incorrect clock',
};

/** Runs the leader loop that starts cron jobs. Resolves when `signal` aborts. */
export function runCron(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new CronLoop(deps), signal);
}

/** Tracks when to check each cron job. `decideCron` decides what is due. */
class CronLoop implements LoopBody {
  readonly name = 'cron';
  readonly #deps: LeaderDeps;
  /** The next check time, by service id. */
  readonly #checkAtMs = new Map<string, number>();
  #inProgress: string[] = [];
  #lastRoundMs = 0;

  constructor(deps: LeaderDeps) {
    this.#deps = deps;
  }

  start(): void {
    for (const { id, spec } of this.#deps.store.all('service')) {
      if (cronOf(spec) !== undefined) this.#checkAtMs.set(id, 0);
    }
  }

  onCommit(batch: ChangeBatch): boolean {
    let needsRound = false;
    for (const { table, action, object } of batch.changes) {
      if (table !== 'service') continue;
      if (action === 'remove' || cronOf(object.spec) === undefined) {
        this.#checkAtMs.delete(object.id);
        continue;
      }
      this.#checkAtMs.set(object.id, 0);
      needsRound = true;
    }
    return needsRound;
  }

  decide(): Round {
    const { store, clock, log } = this.#deps;
    const nowMs = clock.now();
    const units: Unit[] = [];
    // The clock was set back, so the stored check times may be far in the future. Recheck all jobs.
    if (nowMs < this.#lastRoundMs)
      for (const id of this.#checkAtMs.keys()) this.#checkAtMs.set(id, 0);
    this.#lastRoundMs = nowMs;
    this.#inProgress = [];
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const [id, checkAtMs] of this.#checkAtMs) {
      const service = checkAtMs <= nowMs ? store.get('service', id) : undefined;
      if (service === undefined) {
        earliestMs = Math.min(earliestMs, checkAtMs);
        continue;
      }
      const decision = decideCron(service, nowMs);
      // If the decision writes the service, the commit of that write schedules the next check.
      const nextMs = decision.kind === 'wait' ? decision.atMs : undefined;
      this.#checkAtMs.set(id, nextMs ?? Number.POSITIVE_INFINITY);
      earliestMs = Math.min(earliestMs, nextMs ?? Number.POSITIVE_INFINITY);
      if (decision.kind === 'wait') continue;
      this.#inProgress.push(id);
      units.push([updateAction('service', decision.service)]);
      const at = new Date(decision.atMs).toISOString();
      log.info(MESSAGES[decision.kind], { service: service.spec?.name, at });
    }
    const wakeInMs = Math.min(Math.max(1, earliestMs - nowMs), MAX_SLEEP_MS);
    return { units, wakeInMs: earliestMs === Number.POSITIVE_INFINITY ? undefined : wakeInMs };
  }

  failed(): void {
    for (const id of this.#inProgress) if (this.#checkAtMs.has(id)) this.#checkAtMs.set(id, 0);
  }
}
