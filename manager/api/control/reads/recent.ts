import type { Config, Secret } from '../../../../shared/gen/shoal/v1/objects.ts';
import { clusterEvents, locationEvent } from '../../../../shared/model/cluster/swarm-events.ts';
import { withoutCopy } from '../../../model/secret-data.ts';
import { hasNewRecord } from '../../../store/scale-log.ts';
import type { Change, WatchableStore } from '../../../store/types.ts';

/**
 * Number of store changes that are retained for `docker events --since`, which matches Docker's limit. They take a few
 * MiB at most, because secret and config data is dropped.
 */
const MAX_CHANGES = 256;
const NO_DATA = Buffer.alloc(0);
/** Tables whose changes do not produce Docker events. */
const TABLES_WITHOUT_EVENTS: ReadonlySet<string> = new Set([
  'task',
  'sink',
  'alert',
  'issuer',
  'certificate',
  'claim',
  'release',
  'releaseSpec',
  'gitSource',
  'gitLog',
]);

export type RecentChange = Readonly<{
  index: number;
  /** Time at which the transaction was proposed. It is the same on every manager. */
  atMs: number;
  change: Change;
}>;

/**
 * Retains the latest changes for `docker events --since`. The store's history is unsuitable, because the tasks of a
 * single scale-up can fill it. Changes that arrive in a snapshot have no timestamp and are omitted.
 */
export class RecentChanges {
  readonly #changes: RecentChange[] = [];

  constructor(store: Pick<WatchableStore, 'onCommit'>) {
    store.onCommit(({ index, atMs, changes }) => {
      if (atMs === undefined) return;
      for (const change of changes) {
        if (TABLES_WITHOUT_EVENTS.has(change.table) || isWithoutEvent(change)) continue;
        this.#changes.push({ index, atMs, change: withoutBulkData(change) });
      }
      if (this.#changes.length > MAX_CHANGES)
        this.#changes.splice(0, this.#changes.length - MAX_CHANGES);
    });
  }

  /** Returns the changes at or after `sinceMs`, oldest first. */
  since(sinceMs: number): readonly RecentChange[] {
    return this.#changes.filter(({ atMs }) => atMs >= sinceMs);
  }
}

/**
 * Reports whether a change of the cluster, an autoscaling log or a volume's record produces no event. The autoscaling log can change every few seconds
 * and would otherwise evict real events.
 */
function isWithoutEvent(change: Change): boolean {
  if (change.table === 'cluster') {
    return clusterEvents(change.previous, change.object).length === 0;
  }
  if (change.table === 'location')
    return locationEvent(change.previous, change.object) === undefined;
  if (change.table !== 'autoscaling') return false;
  const last = change.object.records.at(-1);
  if (change.action === 'remove' || !hasNewRecord(change.object, change.previous)) return true;
  return last === undefined || last.held || last.from === last.to;
}

/**
 * Drops the data of secrets and configs, which could otherwise take 256 MB, and all but the newest autoscaling record.
 */
function withoutBulkData(change: Change): Change {
  if (change.table === 'secret') {
    return { ...change, object: withoutData(change.object), previous: undefined };
  }
  if (change.table === 'config') {
    return { ...change, object: withoutData(change.object), previous: undefined };
  }
  if (change.table === 'autoscaling') {
    const records = change.object.records.slice(-1).map((last) => ({ ...last, inputJson: '' }));
    return { ...change, object: { ...change.object, records }, previous: undefined };
  }
  return change;
}

function withoutData<T extends Secret | Config>(file: T): T {
  return file.spec === undefined
    ? file
    : { ...withoutCopy(file), spec: { ...file.spec, data: NO_DATA } };
}
