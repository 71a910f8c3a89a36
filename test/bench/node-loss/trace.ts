// Reads the memory use of virtual machines from a trace in the format of Bitbrains' GWA-T-12.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const STEP_MS = 300_000;
export const STEPS_PER_DAY = 288;
/** A workload learns for seven days, and loses a node on the eighth. */
export const LEARNING_STEPS = 7 * STEPS_PER_DAY;
const WINDOW_STEPS = LEARNING_STEPS + STEPS_PER_DAY;
const MEMORY_COLUMN = 'Memory usage [KB]';
/** A machine counts in a window if this share of its samples is present and above 0. A running task always uses memory. */
const MIN_COVERAGE = 0.95;

/** The bytes in use at each step of eight days. */
export type Series = Float64Array;

/** Returns the series of the machines for each window of eight days. A window starts every seven days. */
export function readTrace(directory: string): Series[][] {
  const machines = readdirSync(directory)
    .filter((name) => name.endsWith('.csv'))
    .sort()
    .map((name) => readSamples(join(directory, name)));
  const firstMs = Math.min(...machines.map(([first]) => first?.atMs ?? Infinity));
  const windows: Series[][] = [];
  for (let fromMs = firstMs; ; fromMs += LEARNING_STEPS * STEP_MS) {
    const window = machines
      .map((samples) => seriesOf(samples, fromMs))
      .filter((one) => one !== undefined);
    if (window.length === 0) return windows;
    windows.push(window);
  }
}

type Sample = Readonly<{ atMs: number; bytes: number }>;

function readSamples(path: string): Sample[] {
  const [header = '', ...lines] = readFileSync(path, 'latin1').trim().split('\n');
  const column = header.split(';').findIndex((name) => name.trim() === MEMORY_COLUMN);
  if (column < 0) throw new Error(`${path} has no column "${MEMORY_COLUMN}"`);
  return lines.map((line) => {
    const fields = line.split(';', column + 1);
    // The header says that the timestamps are in milliseconds, but they are in seconds.
    return { atMs: 1000 * Number(fields[0]), bytes: 1024 * Number(fields[column]) };
  });
}

/** A missing sample repeats the previous one. */
function seriesOf(samples: readonly Sample[], fromMs: number): Series | undefined {
  const series = new Float64Array(WINDOW_STEPS);
  for (const { atMs, bytes } of samples) {
    const step = Math.round((atMs - fromMs) / STEP_MS);
    if (step >= 0 && step < WINDOW_STEPS && bytes > 0) series[step] = bytes;
  }
  const present = series.filter((bytes) => bytes > 0);
  if (present.length < MIN_COVERAGE * WINDOW_STEPS) return undefined;
  for (const [step, bytes] of series.entries())
    series[step] = bytes || (series[step - 1] ?? present[0] ?? 0);
  return series;
}
