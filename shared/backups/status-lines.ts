// Describes the backup schedule and its last run for `shoal backup status` and the dashboard.

import type { BackupJson } from '../docker/api/backup.ts';
import type { ProblemJson } from '../docker/api/problems.ts';
import type { ProblemKind } from '../problems/kinds.ts';
import { printable } from '../text/text.ts';
import { SUSPENDED_TEXT, shrunkText, unremovedText } from './messages.ts';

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

/** Returns pairs of a title and a text. The title of a fault is in capitals. `omitted` is the data that is left out. */
export function backupLines(
  backup: BackupJson,
  ago: (atMs: number) => string,
  omitted: readonly string[],
  problems: readonly ProblemJson[],
): string[][] {
  const { Status } = backup;
  return [
    ...(backup.Suspended ? [['SUSPENDED', SUSPENDED_TEXT]] : []),
    ...scheduleLines(backup),
    [
      'last backup',
      Status.MadeAtMs === 0
        ? 'none yet'
        : Status.TargetSinceMs === 0
          ? `none since this target was set. The last one before that was ${ago(Status.MadeAtMs)}`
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
    ...(Status.Unremoved ? [['WARNING', unremovedText(Status.Unremoved)]] : []),
    ...(Status.Shrunk ?? []).map((name) => ['SHRUNK', shrunkText(name)]),
  ];
}

/** Returns pairs of a title and a text that describe when, where and what the schedule backs up. */
export function settingLines(backup: BackupJson): string[][] {
  return [...scheduleLines(backup), ['volumes', selectionText(backup)]];
}

/** Returns why a backup has not started or cannot pause a task, or undefined if nothing delays it. */
export function delayText({ Status: { Run } }: BackupJson): string | undefined {
  if (Run?.Obstacle) return printable(Run.Obstacle);
  if (!Run?.AwaitedNode) return undefined;
  return `waiting for the reboot or upgrade of ${printable(Run.AwaitedNode)}: see "shoal cluster maintenance"`;
}

function scheduleLines(backup: BackupJson): string[][] {
  const { Schedule, TimeZone, Target, Endpoint, KeepCount, KeepForMs } = backup;
  const limits = [
    ...(KeepCount > 0 ? [`the last ${KeepCount}`] : []),
    ...(KeepForMs > 0 ? [`the last ${KeepForMs / DAY_MS} days`] : []),
  ];
  return [
    ['schedule', `${Schedule} ${TimeZone || 'UTC'}`],
    ['target', Endpoint === '' ? Target : `${Target} at ${Endpoint}`],
    ['retention', limits.join(', within ') || 'all'],
  ];
}

function selectionText({ Volumes }: BackupJson): string {
  if (!Volumes) return 'none';
  const { All, Stacks = [], Selected, Labeled, Excluded = [] } = Volumes;
  const included = [
    ...(All ? ['all'] : []),
    ...Stacks.map((stack) => `stack ${stack}`),
    ...Selected,
    ...(Labeled ? ['labeled volumes'] : []),
  ].join(', ');
  return printable(Excluded.length === 0 ? included : `${included} except ${Excluded.join(', ')}`);
}

function volumeLines(backup: BackupJson): string[][] {
  const [selection, last] = [selectionText(backup), backup.Status.Volumes];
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
