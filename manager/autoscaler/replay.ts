import type { AutoscaleSpec, ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';
import { decide } from './decide.ts';
import { decodeInputs } from './recorded-inputs.ts';
import { truncateRecord } from './records.ts';

export type Replayed = Readonly<{
  record: ScaleRecord;
  /** The replayed decision, or undefined if the record has no usable inputs. */
  again: ScaleRecord | undefined;
  /** The parts of the decision that differ. It is `input` if the record cannot be replayed. */
  differs: readonly ('input' | 'to' | 'reason' | 'message' | 'held' | 'steps')[];
}>;

/**
 * Recomputes decisions from their recorded inputs. Without `spec`, each record's own spec is used, so any difference
 * comes from a code change. With `spec`, the result shows what that spec would have decided for the same load and
 * scaling history.
 */
export function replay(
  spec: AutoscaleSpec | undefined,
  records: readonly ScaleRecord[],
): Replayed[] {
  return records.map((record): Replayed => {
    const question = decodeInputs(record.inputJson);
    if (question === undefined) return { record, again: undefined, differs: ['input'] };
    const { memory, input } = question;
    const again = truncateRecord(decide(spec ?? question.spec, memory, input, record.atMs).record);
    const differs: Replayed['differs'][number][] = [];
    if (again.to !== record.to || again.from !== record.from) differs.push('to');
    if (again.reason !== record.reason) differs.push('reason');
    if (again.message !== record.message) differs.push('message');
    if (again.held !== record.held) differs.push('held');
    const steps = ({ proposed, stabilized, limited }: ScaleRecord) =>
      `${proposed} ${stabilized} ${limited}`;
    if (steps(again) !== steps(record)) differs.push('steps');
    return { record, again, differs };
  });
}
