// Parses the output of restic 0.14 and later. Version 0.14 has one exit status for all errors, so they are identified by
// their messages.
import { ShoalError } from '../errors.ts';
import { arrayOf, isNumber, isString, objectWith, optional, type Shape } from '../json/shape.ts';
import { redact } from '../text/redact.ts';

/** A snapshot with one file. `name` is the name of the backup, and `path` that of the file in the snapshot. */
export type Snapshot = Readonly<{
  id: string;
  name: string;
  path: string;
  bytes: number | undefined;
}>;

type Failure = 'missing' | 'locked' | 'passphrase' | 'damaged' | 'full' | 'other';

/** Marks the snapshots that Shoal has created. Each also has the name of its backup as a tag. */
export const SHOAL_TAG = 'shoal';

const FAILURES: readonly (readonly [Failure, RegExp])[] = [
  ['locked', /repository is already locked/],
  ['full', /no space left on device|disk quota exceeded|Insufficient Storage/i],
  ['passphrase', /wrong password or no key found/],
  ['missing', /repository does not exist|open config file: .*(no such file|does not exist| 404\b)/],
  ['damaged', /verification failed|invalid (data returned|hash)|not found in repository/],
  ['damaged', /<(data|index)\/\w+>.*(too short|no such file|does not exist)/],
];
const ADVICE: Partial<Record<Failure, string>> = {
  locked: 'If that process has died, its lock expires within 30 minutes',
  passphrase: 'After a change of the passphrase, add it to the repository with "restic key add"',
};
const NOISE = /^the `unlock` command|^storage ID|signal interrupt received/;
const RETRY = /returned error, retrying after|operation successful after|^Load\(.*\) failed: /;

/** A restic command has failed. */
export class ResticError extends ShoalError {
  readonly failure: Failure;

  /** `summary` describes the failure if restic has not. */
  constructor(stderr: string, secrets: readonly string[], summary = '') {
    const text = [summary, messageIn(stderr)].filter(Boolean).join(': ');
    const failure = FAILURES.find(([, pattern]) => pattern.test(text))?.[0] ?? 'other';
    const advice = ADVICE[failure];
    super('unavailable', `restic: ${redact(text, secrets)}${advice ? `. ${advice}` : ''}`);
    this.failure = failure;
  }
}

export function isResticError(error: unknown, failure: Failure): error is ResticError {
  return error instanceof ResticError && error.failure === failure;
}

/** Reports whether `restic snapshots` has left out a snapshot, which does not change its exit status. */
export function hasSkippedSnapshot(stderr: string): boolean {
  return /(could not|failed to) load snapshot|^Ignoring /m.test(stderr);
}

type SnapshotJson = Readonly<{
  id: string;
  paths: readonly string[];
  tags?: readonly string[];
  summary?: Readonly<{ total_bytes_processed: number }>;
}>;
const isSnapshot = objectWith({
  id: isString,
  paths: arrayOf(isString),
  tags: optional(arrayOf(isString)),
  summary: optional(objectWith({ total_bytes_processed: isNumber })),
});

/** Parses `restic snapshots --json`. The snapshots of versions before 0.17 have no size. */
export function parseSnapshots(stdout: string): Snapshot[] {
  return parsed<SnapshotJson[]>(stdout, arrayOf(isSnapshot)).flatMap(
    ({ id, paths, tags, summary }) => {
      const [name, path] = [tags?.find((tag) => tag.startsWith('shoal-')), paths[0]];
      const bytes = summary?.total_bytes_processed;
      // restic stores an empty snapshot if its input ends before the first byte.
      return name === undefined || path === undefined || bytes === 0
        ? []
        : [{ id, name, path, bytes }];
    },
  );
}

/** Parses `restic find --json`, and returns the size of the first match by the id of its snapshot. */
export function parseSizes(stdout: string): Map<string, number | undefined> {
  const matches = arrayOf(objectWith({ size: optional(isNumber) }));
  const found = parsed<{ snapshot: string; matches: { size?: number }[] }[]>(
    stdout,
    arrayOf(objectWith({ snapshot: isString, matches })),
  );
  return new Map(found.map(({ snapshot, matches }) => [snapshot, matches[0]?.size]));
}

/** Parses `restic backup --json`. */
export function parseSummary(stdout: string): Readonly<{ id: string; bytes: number }> {
  const summary = parsed<{ snapshot_id: string; total_bytes_processed: number }>(
    stdout.trim().split('\n').at(-1) ?? '',
    objectWith({ snapshot_id: isString, total_bytes_processed: isNumber }),
  );
  return { id: summary.snapshot_id, bytes: summary.total_bytes_processed };
}

function parsed<T>(text: string, shape: Shape): T {
  const json = jsonIn(text);
  if (shape(json)) return json as T;
  throw new ShoalError('internal', `restic: unexpected output: ${redact(text, [])}`);
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns the lines that explain a failure. Messages about retries count only if there are no others. */
function messageIn(stderr: string): string {
  const lines = stderr
    .split('\n')
    .map((line) => {
      const json = jsonIn(line) as { message?: string; error?: { message?: string } } | undefined;
      return json?.message ?? json?.error?.message ?? line;
    })
    .join('\n')
    .replace(/^Is there a repository at the following location\?\n.*$/m, '')
    .split('\n')
    .map((line) => line.replace(/^Fatal: /, '').trim())
    .filter((line) => line !== '' && !NOISE.test(line));
  const final = lines.filter((line) => !RETRY.test(line));
  return (final.length > 0 ? final : lines.slice(-1)).join(', ');
}
