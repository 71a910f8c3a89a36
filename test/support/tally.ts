import { appendFileSync } from 'node:fs';
import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { Event, ObservedRun } from 'ava/internal';

/**
 * Writes one line per test for `run.sh` to count: `ok FILE: TITLE`, `not ok FILE: TITLE: WHY` or `skipped FILE: TITLE`.
 * The line `took SECONDS s FILE` follows the tests of each file. The last line is `end`.
 *
 * This replaces ava's TAP reporter (8.0.1), which crashes when a test hangs and so loses the test names. That reporter
 * sets the stack of an error's `originalError`, which the errors for a timeout or process.exit() do not have.
 */
export async function observeRun({ events }: ObservedRun): Promise<void> {
  const path = process.env.SHOAL_TEST_TALLY;
  const startedMs = new Map<string, number>();
  for await (const event of events) {
    // In a manual run, ava's default reporter is enough.
    if (path === undefined) continue;
    for (const line of tallyOf(event)) appendFileSync(path, `${line}\n`);
    const file = fileOf(event);
    const sinceMs = startedMs.get(file) ?? performance.now();
    startedMs.set(file, sinceMs);
    if (event.type === 'worker-finished' || event.type === 'worker-failed') {
      const seconds = ((performance.now() - sinceMs) / 1000).toFixed(1);
      appendFileSync(path, `took ${seconds} s ${relative(process.cwd(), file)}\n`);
    }
  }
  // A process started by a hung test may still hold the output pipe, and ava would wait for it to close.
  setTimeout(() => process.exit(), END_WITHIN_MS).unref();
}

const END_WITHIN_MS = 5_000;

/** The events that ava emits, including those that are missing from its types. */
type Told =
  | Event
  | Readonly<{ type: 'process-exit'; testFile: string; pendingTests: Pending }>
  | Readonly<{ type: 'hook-failed'; testFile: string; title: string; err: Fault }>
  | Readonly<{ type: 'internal-error'; testFile?: string; err: Fault }>
  | Readonly<{ type: 'missing-ava-import'; testFile: string }>
  | Readonly<{ type: 'shared-worker-error'; err: Fault }>
  | Readonly<{ type: 'uncaught-exception' | 'unhandled-rejection'; testFile: string; err: Fault }>
  | Readonly<{ type: 'interrupt'; pendingTests: Pending }>;
type Pending = ReadonlyMap<string, ReadonlySet<string>>;
/** A failed assertion has no message. Its details contain the compared values. */
type Fault = Readonly<{
  message?: string;
  formattedDetails?: readonly Readonly<{ label: string; formatted: string }>[];
  formattedError?: string;
  source?: Readonly<{ line: number }> | null;
}>;

/** Long enough for two differing values. ava's own output has the full text. */
const MAX_WHY_CHARS = 600;

/** Returns the tally lines for one event. Most events produce none. */
export function tallyOf(event: Told): string[] {
  switch (event.type) {
    case 'test-passed':
      return [line('ok', event.testFile, event.title)];
    case 'test-failed':
    case 'hook-failed':
      return [line('not ok', event.testFile, event.title, whyOf(event.err as Fault))];
    case 'selected-test':
      return event.skip ? [line('skipped', event.testFile, event.title)] : [];
    case 'timeout':
      return pending(event.pendingTests, `did not end: no test did in ${event.period} ms`);
    case 'process-exit':
      return pending(event.pendingTests, 'called process.exit()');
    case 'interrupt':
      return pending(event.pendingTests, 'was interrupted');
    case 'uncaught-exception':
    case 'unhandled-rejection':
    case 'internal-error':
      return [line('not ok', event.testFile ?? '', event.type, whyOf(event.err))];
    case 'shared-worker-error':
      return [line('not ok', '', event.type, whyOf(event.err))];
    case 'missing-ava-import':
      return [line('not ok', event.testFile, 'no tests', 'the file does not import ava')];
    case 'worker-failed':
      return [line('not ok', fileOf(event), 'the file', exitOf(event))];
    case 'end':
      return ['end'];
    default:
      return [];
  }
}

function pending(tests: Pending, why: string): string[] {
  return [...tests].flatMap(([file, titles]) =>
    [...titles].map((title) => line('not ok', file, title, why)),
  );
}

function whyOf({
  message = '',
  formattedDetails = [],
  formattedError = '',
  source,
}: Fault): string {
  const details = formattedDetails.map(({ label, formatted }) => `${label} ${formatted}`);
  const told = [message, ...details, formattedError].filter((text) => text !== '').join(' ');
  const plain = stripVTControlCharacters(told).slice(0, MAX_WHY_CHARS);
  return source ? `${plain} (line ${source.line})` : plain;
}

function fileOf(event: object): string {
  return 'testFile' in event ? String(event.testFile) : '';
}

function exitOf(event: Extract<Event, { type: 'worker-failed' }>): string {
  return event.signal ? `ended by ${event.signal}` : `exit code ${Number(event.nonZeroExitCode)}`;
}

function line(verdict: string, file: string, title: string, why?: string): string {
  const name = `${verdict} ${relative(process.cwd(), file)}: ${title}`;
  return (why === undefined ? name : `${name}: ${why}`).replaceAll(/\s*\n\s*/g, ' ');
}
