// Decides which measurements keep growing, and formats them as a table.
import { MIB } from '../../../shared/docker/units.ts';
import { bytesText } from '../scale/measure.ts';

/** Measurements by name. A name with the word "bytes" is a size, and the others are counts. */
export type Gauges = Record<string, number>;
export type Verdict = 'flat' | 'below its limit' | 'exceeds its limit' | 'grows';
export type Row = Readonly<{ name: string; peaks: readonly number[]; verdict: Verdict }>;

/** Growth that is still noise, for the first pattern that matches a name. `ratio` refers to the earlier value. */
const TOLERANCES: readonly Readonly<{ pattern: RegExp; amount: number; ratio: number }>[] = [
  { pattern: /^resident bytes/, amount: 4 * MIB, ratio: 0.1 },
  { pattern: /bytes/, amount: MIB, ratio: 0 },
  { pattern: /./, amount: 4, ratio: 0.02 },
];

/**
 * Returns the highest value of each measurement in each quarter of the samples. A measurement grows if its lowest value in
 * the last quarter exceeds its highest value in the second. The first quarter is the warm-up. A history in `limits` is
 * allowed to grow up to its limit.
 */
export function evaluate(samples: readonly Gauges[], limits: Gauges): Row[] {
  const names = [...new Set(samples.flatMap(Object.keys))].sort();
  const boundary = (quarter: number) => Math.round((samples.length * quarter) / 4);
  return names.map((name) => {
    const values = samples.map((gauges) => gauges[name] ?? 0);
    const quarter = (index: number) => values.slice(boundary(index), boundary(index + 1));
    const peaks = [0, 1, 2, 3].map((index) => Math.max(...quarter(index)));
    const before = Math.max(...quarter(1));
    const { amount = 0, ratio = 0 } = TOLERANCES.find(({ pattern }) => pattern.test(name)) ?? {};
    const isGrowing = Math.min(...quarter(3)) > before + Math.max(amount, before * ratio);
    return { name, peaks, verdict: verdictOf(isGrowing, Math.max(...peaks), limits[name]) };
  });
}

export const isFailure = ({ verdict }: Row): boolean =>
  verdict === 'grows' || verdict === 'exceeds its limit';

export function formatTable(rows: readonly Row[], limits: Gauges): string {
  const header = ['highest value in quarter', '1', '2', '3', '4', 'limit', 'result'];
  const lines = rows.map(({ name, peaks, verdict }) => {
    const format = (value?: number) =>
      value !== undefined && name.includes('bytes') ? bytesText(value) : `${value ?? ''}`;
    return [name, ...peaks.map(format), format(limits[name]), verdict];
  });
  return [header, header.map(() => '---'), ...lines]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

function verdictOf(isGrowing: boolean, peak: number, limit: number | undefined): Verdict {
  if (limit === undefined) return isGrowing ? 'grows' : 'flat';
  if (peak > limit) return 'exceeds its limit';
  return isGrowing ? 'below its limit' : 'flat';
}
