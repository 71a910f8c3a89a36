import { SUSPENDED_TEXT, shrunkText } from '../../shared/backups/messages.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { ProblemKind } from '../../shared/problems/kinds.ts';
import { printable } from '../../shared/text/text.ts';
import { ageText } from '../terminal/table.ts';

/** The fields of the `GET /cluster/backup-schedule` response that the CLI uses. */
export type BackupJson = Readonly<{
  Schedule: string;
  TimeZone: string;
  Target: string;
  Endpoint: string;
  Region: string;
  VirtualHosted?: boolean;
  Volumes?: Readonly<{
    Selected: readonly string[];
    Labeled: boolean;
    All?: boolean;
    Stacks?: readonly string[];
    Excluded?: readonly string[];
  }>;
  KeepCount: number;
  KeepForMs: number;
  Suspended?: boolean;
  Accepted?: readonly string[];
  /** The number of the last request for a backup. Absent in responses from older versions. */
  Requests?: number;
  VerifySchedule?: string;
  Status: Readonly<{
    Requests: number;
    MadeAtMs: number;
    Name: string;
    Bytes: number;
    FailedAtMs: number;
    Error: string;
    /** Present while a backup is due or running. */
    Run?: Readonly<{ AwaitedNode: string }>;
    Verification?: Readonly<{
      CheckedAtMs: number;
      Passed: number;
      Damaged?: readonly string[];
      Failed: number;
      Errors: readonly string[];
    }>;
    Images?: Readonly<{ Stored: number; Failed: number; Errors: readonly string[] }>;
    Shrunk?: readonly string[];
    Volumes?: Readonly<{
      Stored: number;
      Failed: number;
      Errors: readonly string[];
      Warnings?: readonly string[];
    }>;
  }>;
}>;

const DAY_MS = 24 * 3600_000;
/** The result of the last run is not among these kinds, because the list follows it with a short delay. */
const PROBLEM_KINDS: readonly string[] = [
  'backup-overdue',
  'backup-suspended',
  'backup-unreadable',
] satisfies ProblemKind[];

/** Returns the problems, other than a failed run, because of which the backups cannot be relied on. */
export function backupProblems(problems: readonly ProblemJson[]): ProblemJson[] {
  return problems.filter(({ Kind }) => PROBLEM_KINDS.includes(Kind));
}

/** Formats the backup schedule and the result of the last backup for display. `omitted` is the data that it leaves out. */
export function backupText(
  backup: BackupJson,
  nowMs: number,
  omitted: readonly string[] = [],
  problems: readonly ProblemJson[] = [],
): string {
  const { Schedule, TimeZone, Target, Endpoint, KeepCount, KeepForMs, Status } = backup;
  if (Target === '') return 'no backups are scheduled: see "shoal backup schedule --help"\n';
  const limits = [
    ...(KeepCount > 0 ? [`the last ${KeepCount}`] : []),
    ...(KeepForMs > 0 ? [`the last ${KeepForMs / DAY_MS} days`] : []),
  ];
  const ago = (atMs: number) => `${ageText(Math.max(0, nowMs - atMs))} ago`;
  const lines = [
    ...(backup.Suspended ? [['SUSPENDED', SUSPENDED_TEXT]] : []),
    ['schedule', `${Schedule} ${TimeZone || 'UTC'}`],
    ['target', Endpoint === '' ? Target : `${Target} at ${Endpoint}`],
    ['retention', limits.join(', within ') || 'all'],
    [
      'last backup',
      Status.MadeAtMs === 0
        ? 'none yet'
        : `${ago(Status.MadeAtMs)}: ${Status.Name} (${Status.Bytes} bytes)`,
    ],
    ...(Status.Run ? [['next backup', delayText(backup) ?? 'running']] : []),
    ...problems.flatMap(({ Kind, Cause }) =>
      Kind === 'backup-overdue' ? [['OVERDUE', printable(Cause)]] : [],
    ),
    ...(Status.Error === '' ? [] : [['FAILED', `${ago(Status.FailedAtMs)}: ${Status.Error}`]]),
    ...volumeLines(backup),
    ...omitted.map((line) => ['LEFT OUT', line]),
    ...imageLines(backup),
    ...verificationLines(backup, ago),
    ...(Status.Shrunk ?? []).map((name) => ['SHRUNK', shrunkText(name)]),
  ];
  return lines.map(([name = '', text]) => `${name.padEnd(13)}${text}\n`).join('');
}

/** Returns why a backup that is due has not started, or undefined if nothing delays it. */
export function delayText({ Status: { Run } }: BackupJson): string | undefined {
  if (!Run?.AwaitedNode) return undefined;
  return `waiting for the reboot or upgrade of ${printable(Run.AwaitedNode)}: see "shoal cluster maintenance"`;
}

function volumeLines({ Volumes: settings, Status: { Volumes: last } }: BackupJson): string[][] {
  if (!settings) return [];
  const { All, Stacks = [], Selected, Labeled, Excluded = [] } = settings;
  const included = [
    ...(All ? ['all'] : []),
    ...Stacks.map((stack) => `stack ${stack}`),
    ...Selected,
    ...(Labeled ? ['labeled volumes'] : []),
  ].join(', ');
  const selection = printable(
    Excluded.length === 0 ? included : `${included} except ${Excluded.join(', ')}`,
  );
  return [
    [
      'volumes',
      last ? `${selection} (last run: ${last.Stored} stored, ${last.Failed} failed)` : selection,
    ],
    ...(last?.Errors ?? []).map((error) => ['FAILED', printable(error)]),
    ...(last?.Warnings ?? []).map((warning) => ['WARNING', printable(warning)]),
  ];
}

function imageLines({ Status: { Images: last } }: BackupJson): string[][] {
  if (!last) return [];
  return [
    ['images', `last run: ${last.Stored} stored, ${last.Failed} failed`],
    ...last.Errors.map((error) => ['FAILED', printable(error)]),
  ];
}

function verificationLines(
  { VerifySchedule, Status: { Verification: last } }: BackupJson,
  ago: (atMs: number) => string,
): string[][] {
  if (!VerifySchedule) return [];
  const result = last?.CheckedAtMs
    ? `${ago(last.CheckedAtMs)}: ${last.Passed} passed, ${last.Failed} failed`
    : 'not run yet';
  return [
    ['verification', `${VerifySchedule} (${result})`],
    ...(last?.Errors ?? []).map((error) => ['FAILED', printable(error)]),
    ...(last?.Damaged ?? []).map((name) => ['DAMAGED', printable(name)]),
  ];
}
