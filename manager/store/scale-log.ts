import type { ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Autoscaling } from '../../shared/gen/shoal/v1/objects.ts';

// The decision log of an autoscaled service. Every replica trims it while applying a decision, so these limits are part
// of the state machine. Replicas with different limits would diverge.

/** Maximum number of scaling decision records per service. */
const MAX_RECORDS = 50;
/**
 * Maximum number of records of decisions that kept the replica count, so that a flapping reason cannot evict the actual
 * changes.
 */
const MAX_UNCHANGED = 25;
/** Maximum total length of the records' stored inputs. */
const MAX_INPUTS = 16 * 1024;

/** Appends a record and trims the log. Unmodified records keep their identity. */
export function withRecord(records: readonly ScaleRecord[], added: ScaleRecord): ScaleRecord[] {
  const all = [...records, added];
  const unchanged = all.filter((record) => !isChange(record));
  const surplus = new Set(unchanged.slice(0, Math.max(0, unchanged.length - MAX_UNCHANGED)));
  return withinInputs(all.filter((record) => !surplus.has(record)).slice(-MAX_RECORDS));
}

/**
 * Reports whether an update added a decision record. Otherwise the update changed only the scaling history, which only
 * the leader uses.
 */
export function hasNewRecord(
  object: Pick<Autoscaling, 'records'>,
  previous: Pick<Autoscaling, 'records'> | undefined,
): boolean {
  return object.records.at(-1) !== previous?.records.at(-1);
}

/** Reports whether the decision changed the replica count. A decision that is marked as `held` was not applied. */
function isChange({ from, to, held }: ScaleRecord): boolean {
  return !held && from !== to;
}

/** Drops the stored inputs of the oldest records to stay within MAX_INPUTS. */
function withinInputs(records: readonly ScaleRecord[]): ScaleRecord[] {
  let left = MAX_INPUTS;
  const bounded = records.toReversed().map((record) => {
    left -= record.inputJson.length;
    return left >= 0 || record.inputJson === '' ? record : { ...record, inputJson: '' };
  });
  return bounded.toReversed();
}
