import type { TaskSample } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { TaskTraffic } from '../../network/model/types.ts';
import type { Resources } from './types.ts';

/** One reading of a task's counters. `atMs` is monotonic time. */
export type Reading = Readonly<{
  atMs: number;
  resources?: Resources | undefined;
  traffic?: TaskTraffic | undefined;
}>;

export type Rates = Omit<TaskSample, 'taskId' | 'serviceId'>;

const NS_PER_MS = 1e6;
/**
 * Requests are estimated by pairing the TCP writes of clients with those of the task. The count of unpaired writes
 * decays by this factor per second.
 */
const DECAY_FACTOR = 0.5;

/** Converts the readings of one task to rates over the interval since the previous reading. */
export class TaskSeries {
  #last: Reading | undefined;
  #unmatched: Unmatched = NONE;

  /**
   * Returns the rates since the previous reading, or undefined for the first reading or one without data. A metric has
   * no rate if either reading lacks it. A counter that decreased was reset, and its new value becomes the baseline.
   */
  next(reading: Reading): Rates | undefined {
    const last = this.#last;
    this.#last = reading;
    if (last === undefined) return undefined;
    const windowMs = reading.atMs - last.atMs;
    if (windowMs <= 0) return undefined;
    const perSecond = (grown: number | undefined) =>
      grown === undefined ? undefined : (grown * 1_000) / windowMs;
    const [now, before] = [reading.resources, last.resources];
    const cpuNs = growth(before?.cpuNs, now?.cpuNs);
    const rates: Rates = {
      windowMs: Math.round(windowMs),
      cpuCores: cpuNs === undefined ? undefined : cpuNs / NS_PER_MS / windowMs,
      memoryBytes: now?.memoryBytes,
      sizeBytes: now?.sizeBytes,
      networkBytes: perSecond(growth(before?.networkBytes, now?.networkBytes)),
      pids: now?.pids,
      openConnections: now?.openConnections,
      requests: perSecond(this.#requests(last.traffic, reading.traffic)),
      connections: perSecond(growth(last.traffic?.connections, reading.traffic?.connections)),
    };
    const { windowMs: _, ...parts } = rates;
    return Object.values(parts).some((part) => part !== undefined) ? rates : undefined;
  }

  #requests(last: TaskTraffic | undefined, now: TaskTraffic | undefined): number | undefined {
    const requests = growth(last?.requests, now?.requests);
    const answered = growth(last?.replies, now?.replies);
    if (requests === undefined || answered === undefined) {
      this.#unmatched = NONE;
      return undefined;
    }
    const { matched, unmatched } = match(this.#unmatched, { asked: requests, answered });
    this.#unmatched = unmatched;
    return matched;
  }
}

type Unmatched = Readonly<{ asked: number; answered: number }>;
const NONE: Unmatched = { asked: 0, answered: 0 };

/**
 * Estimates the requests in one window as the smaller of the client's and the task's write counts, because a large body
 * causes many writes on one side only. A request at the end of a window is answered in the next one, so unmatched
 * writes carry over in full for one window. After that they decay, so that a stream's writes do not accumulate.
 */
export function match(
  waiting: Unmatched,
  fresh: Unmatched,
): { matched: number; unmatched: Unmatched } {
  const requests = waiting.asked + fresh.asked;
  const answered = waiting.answered + fresh.answered;
  const matched = Math.min(requests, answered);
  const rest = (total: number, latest: number) => {
    const left = total - matched;
    const recent = Math.min(left, latest);
    return recent + (left - recent) * DECAY_FACTOR;
  };
  return {
    matched,
    unmatched: { asked: rest(requests, fresh.asked), answered: rest(answered, fresh.answered) },
  };
}

function growth(before: number | undefined, now: number | undefined): number | undefined {
  if (before === undefined || now === undefined || now < before) return undefined;
  return now - before;
}
