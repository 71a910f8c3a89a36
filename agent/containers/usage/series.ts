import { arrayOf, isNumber, objectWith, type Shape } from '../../../shared/json/shape.ts';

/**
 * Averages over consecutive steps of equal length. Steps are numbered from the Unix epoch. Time without a value counts
 * as 0, so the series of several tasks and nodes can be added.
 */
export type Series = { firstStep: number; columns: number[][] };

/** A query ends before the newest steps, because those are incomplete. */
const SPARE_STEPS = 4;

export const isSeries: Shape = objectWith({
  firstStep: Number.isSafeInteger,
  columns: arrayOf(arrayOf(isNumber)),
});

export function emptySeries(): Series {
  return { firstStep: 0, columns: [] };
}

/** Adds one value per column for the time from `fromMs` to the present, `toMs`. Removes the steps that have expired. */
export function addInterval(
  series: Series,
  { stepMs, steps }: Readonly<{ stepMs: number; steps: number }>,
  values: readonly number[],
  fromMs: number,
  toMs: number,
): void {
  const last = Math.floor(toMs / stepMs);
  const oldest = last - steps - SPARE_STEPS;
  const first = Math.max(oldest, Math.floor(fromMs / stepMs));
  const end = series.firstStep + (series.columns[0]?.length ?? 0);
  if (end <= oldest || last < series.firstStep) {
    series.firstStep = first;
    series.columns = [];
  }
  const firstStep = Math.max(oldest, Math.min(first, series.firstStep));
  for (const [index, value] of values.entries()) {
    series.columns[index] ??= [];
    const column = series.columns[index];
    column.splice(0, firstStep - series.firstStep);
    for (let step = firstStep; step < series.firstStep; step++) column.unshift(0);
    // If the clock has stepped back, the later steps are recorded again.
    column.splice(last - firstStep + 1);
    while (column.length <= last - firstStep) column.push(0);
    for (let step = first; step <= last; step++) {
      const overlapMs = Math.min(toMs, (step + 1) * stepMs) - Math.max(fromMs, step * stepMs);
      column[step - firstStep] = (column[step - firstStep] ?? 0) + (value * overlapMs) / stepMs;
    }
  }
  series.firstStep = firstStep;
}

/** Returns the value of each column at a step. */
export function averageAt({ firstStep, columns }: Series, step: number): number[] {
  return columns.map((column) => column[step - firstStep] ?? 0);
}

export function rounded({ firstStep, columns }: Series): Series {
  return { firstStep, columns: columns.map((column) => column.map(Math.round)) };
}
