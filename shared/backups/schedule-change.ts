// Applies a client's change to the stored backup schedule. The CLI and the dashboard both use it.

import { retryConflicts } from '../async/retry-conflicts.ts';
import type { BackupJson } from '../docker/api/backup.ts';
import { ShoalError } from '../errors.ts';
import { RESTIC_PREFIX, resticLocation } from './restic-location.ts';

export const DEFAULT_KEEP_COUNT = 14;
/** The HTTP status of a request whose `Previous` is not the stored schedule. */
export const SCHEDULE_CHANGED_STATUS = 412;

/** Only one of the clients that race wins each round. */
const MAX_ATTEMPTS = 20;

export type ScheduleSettings = Omit<BackupJson, 'Status' | 'Suspended' | 'Accepted' | 'Requests'>;
type Selection = NonNullable<BackupJson['Volumes']>;
type Optional<T> = Readonly<{ [Key in keyof T]?: T[Key] | undefined }>;

export type ListChange = Optional<{ add: readonly string[]; remove: readonly string[] }>;

/** A field that is undefined keeps its stored value. */
export type ScheduleChange = Optional<Omit<ScheduleSettings, 'Volumes'>> &
  Readonly<{
    Volumes?: Optional<Pick<Selection, 'All' | 'Labeled' | 'MaxPauseMs'>> &
      Optional<Record<'Selected' | 'Stacks' | 'Excluded', ListChange>>;
  }>;

export type ScheduleApi = Readonly<{
  read(): Promise<BackupJson>;
  /** Sends `POST /cluster/backup-schedule`. An error has the HTTP status in `status`. */
  write(body: object): Promise<unknown>;
}>;

const NO_CONNECTION = {
  Endpoint: '',
  Region: '',
  CredentialsSecret: '',
  CredentialsProfile: '',
  VirtualHosted: false,
  CASecret: '',
} as const;

/** Stores a change. If another client has changed the schedule since it was read, applies the change to the new one. */
export async function changeSchedule(api: ScheduleApi, change: ScheduleChange): Promise<void> {
  await retryConflicts(
    async () => {
      const { Status, Suspended, Accepted, Requests, ...Previous } = await api.read();
      await api.write({ ...changedSchedule(Previous, change), Previous });
    },
    {
      attempts: MAX_ATTEMPTS,
      isConflict: (error) => (error as { status?: unknown }).status === SCHEDULE_CHANGED_STATUS,
    },
  );
}

/**
 * Returns the settings after a change. A new schedule gets the default retention unless the change sets a limit, and
 * all volumes unless the change selects some. Throws ShoalError `invalid-argument`.
 */
export function changedSchedule(
  { Volumes: selection, ...stored }: ScheduleSettings,
  { Volumes: selectionChange = {}, ...change }: ScheduleChange,
): ScheduleSettings {
  const isNew = stored.Target === '';
  const { Target = stored.Target, Schedule, KeepCount, KeepForMs } = change;
  if (Target === '')
    throw invalid('--to is required: specify a directory, s3://BUCKET/PREFIX or restic:REPOSITORY');
  if (isNew && Schedule === undefined)
    throw invalid('a new schedule requires a cron expression, for example "0 3 * * *"');
  const Volumes = changedSelection(selection, selectionChange, isNew);
  return {
    ...stored,
    ...(isNew && (KeepCount ?? KeepForMs) === undefined && { KeepCount: DEFAULT_KEEP_COUNT }),
    // The address and the credentials of one kind of storage are invalid for another.
    ...(storageOf(Target) !== storageOf(stored.Target) && NO_CONNECTION),
    ...Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined)),
    ...(Volumes && { Volumes }),
  };
}

export function targetKind(target: string): 'directory' | 's3' | 'restic' {
  if (target.startsWith(RESTIC_PREFIX)) return 'restic';
  return target.startsWith('s3://') ? 's3' : 'directory';
}

function storageOf(target: string): string {
  const kind = targetKind(target);
  return kind === 'restic' ? `restic ${resticLocation(target).backend}` : kind;
}

/** Returns undefined if no volume is selected. */
function changedSelection(
  stored: Selection | undefined,
  change: NonNullable<ScheduleChange['Volumes']>,
  isNew: boolean,
): Selection | undefined {
  const volumeOf = (entry: string) => entry.split(':')[0];
  const Selected = changedList('--volume', stored?.Selected, change.Selected, volumeOf);
  const Stacks = changedList('--stack', stored?.Stacks, change.Stacks);
  const Excluded = changedList('--exclude', stored?.Excluded, change.Excluded);
  const Labeled = change.Labeled ?? stored?.Labeled ?? false;
  const isSelective = Labeled || Selected.length + Stacks.length > 0;
  const All = change.All ?? stored?.All ?? (isNew && !isSelective);
  const MaxPauseMs = change.MaxPauseMs ?? stored?.MaxPauseMs ?? 0;
  if (All || isSelective) return { Selected, Labeled, All, Stacks, Excluded, MaxPauseMs };
  if (change.MaxPauseMs || change.Excluded?.add?.length) {
    throw invalid(
      `${change.MaxPauseMs ? '--max-pause' : '--exclude'} requires --volume, --labeled-volumes, --stack or --all-volumes`,
    );
  }
  return undefined;
}

/** An added entry replaces the stored one with the same key. */
function changedList(
  flag: string,
  stored: readonly string[] = [],
  { add = [], remove = [] }: ListChange = {},
  keyOf: (entry: string) => string | undefined = (entry) => entry,
): string[] {
  const unknown = remove.find((entry) => !stored.map(keyOf).includes(keyOf(entry)));
  if (unknown !== undefined)
    throw invalid(`the schedule has no ${flag} ${unknown}: see "shoal backup status"`);
  const replaced = new Set([...add, ...remove].map(keyOf));
  return [...stored.filter((entry) => !replaced.has(keyOf(entry))), ...new Set(add)];
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
