// The history of a stack's values. Services, releases and backups keep a value after it was replaced or removed.

import type {
  FormerValue,
  StackValues,
  ValueChange,
} from '../../../shared/gen/shoal/v1/releases.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { MAX_DATA_BYTES } from '../file-size-limits.ts';

const MAX_ENTRIES = 200;
/** The history shares one secret with the values, and leaves this much of it for the other fields. */
const RESERVED_BYTES = 32 << 10;
const ENTRY_BYTES = 32;

/** Returns the history with the values that `after` replaces or removes. The oldest entries are dropped if it is too large. */
export function formerValues(
  before: StackValues,
  after: StackValues,
  nowMs: number,
): FormerValue[] {
  const present = contentsOf(after);
  const added = contentsOf(before)
    .filter((one) => !present.some((other) => sameValue(one, other)))
    .map((one) => ({ ...one, untilMs: nowMs }));
  const sizeOf = ({ name, value }: Content) => Buffer.byteLength(name) + value.length + ENTRY_BYTES;
  const usedBytes = present.reduce((sum, one) => sum + sizeOf(one), 0);
  let freeBytes = MAX_DATA_BYTES.secret - RESERVED_BYTES - usedBytes;
  const all = [...before.former, ...added].slice(-MAX_ENTRIES);
  // Variables come first, so that a large file does not displace an earlier password.
  const kept = new Set<FormerValue>();
  for (const one of all.toReversed().sort((a, b) => +a.isFile - +b.isFile)) {
    if (sizeOf(one) > freeBytes) continue;
    freeBytes -= sizeOf(one);
    kept.add(one);
  }
  return all.filter((one) => kept.has(one));
}

/** Returns the changes of the values, without their contents. */
export function valueChanges(values: StackValues): ValueChange[] {
  const present = contentsOf(values);
  return values.former.map(({ untilMs, ...earlier }) => ({
    name: earlier.name,
    atMs: untilMs,
    isReverted: present.some((one) => sameValue(one, earlier)),
  }));
}

type Content = Omit<FormerValue, 'untilMs'>;

function contentsOf({ variables, files }: StackValues): Content[] {
  return [
    ...Object.entries(variables).map(([name, value]) => ({
      name,
      value: Buffer.from(value),
      isFile: false,
    })),
    ...Object.entries(files).map(([name, value]) => ({ name, value, isFile: true })),
  ];
}
