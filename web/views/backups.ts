import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { backupLines, backupProblems } from '../../shared/backups/status-lines.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { VolumeOverviewJson } from '../../shared/docker/api/volume-overview.ts';
import {
  type BackupResult,
  type BackupRow,
  backupRows,
  progressText,
  type Restorable,
  resultOf,
} from '../backups.ts';
import { backUpNow } from '../io/actions.ts';
import { canUseHosts, clusterDeniedReason } from '../permissions.ts';
import { SCHEDULE_BACKUPS } from '../remedies.ts';
import { List } from './list.ts';
import { matches } from './overview.ts';
import { ActionButton, ageText, Headings, Panel, StatusDot, type ViewContext } from './parts.ts';
import { RestoreDialog, RestoreNotice } from './restore.ts';
import { emptyText } from './tables.ts';
import { outdatedText, usePolled } from './use-polled.ts';

const MAX_WARNINGS = 3;

/** The page with the backup schedule, its last run, and the last backup of each volume. */
export function Backups({ shared }: Readonly<{ shared: ViewContext }>) {
  const { cluster, session, confirm, navigate, query } = shared;
  const seesAll = canUseHosts(session.caller);
  const { value: backup, problem } = usePolled<BackupJson>(
    seesAll ? 'cluster/backup-schedule' : undefined,
  );
  const [progress, result, onRequested] = useRequest(backup);
  const problems = backupProblems(cluster.problems);
  const isScheduled = backup !== undefined && backup.Target !== '';
  const scheduleDeniedReason =
    clusterDeniedReason(session.caller) ??
    (backup === undefined ? 'The schedule is unknown' : undefined);
  const deniedReason =
    scheduleDeniedReason ??
    (isScheduled ? undefined : 'No backups are scheduled') ??
    (backup?.Suspended ? 'Backups are suspended' : undefined) ??
    (progress || undefined);
  const isReliable = isScheduled && backup.Status.Error === '' && problems.length === 0;
  return h(
    'div',
    { class: 'backups' },
    h(
      Panel,
      {
        name: 'schedule',
        title: 'Schedule',
        aside: h(
          'div',
          { class: 'buttons trailing' },
          h(ActionButton, {
            label: isScheduled ? 'Change…' : 'Schedule backups…',
            deniedReason: scheduleDeniedReason,
            isMain: !isScheduled,
            onClick: () => navigate(SCHEDULE_BACKUPS.route),
          }),
          h(ActionButton, {
            label: 'Back up now…',
            deniedReason,
            isMain: isScheduled,
            onClick: () => backup && confirm(backUpNow(backup, onRequested)),
          }),
        ),
      },
      !seesAll &&
        h(
          'p',
          { class: 'empty' },
          'The schedule and local volumes are shown only to admins and to users with the hosts permission.',
        ),
      problem !== '' &&
        h(
          'p',
          { class: 'problem', role: 'alert' },
          `The state of the backups is unknown: ${problem}`,
        ),
      progress !== '' && h('p', { class: 'problem notice', role: 'status' }, progress),
      result &&
        h(
          'p',
          {
            class: result.isFailure ? 'problem' : 'problem notice',
            role: result.isFailure ? 'alert' : 'status',
          },
          result.text,
        ),
      backup && h(Schedule, { backup, problems }),
    ),
    h(VolumeBackups, {
      query,
      isReliable,
      seesAll,
      confirm: isScheduled && seesAll ? confirm : undefined,
      finishedRun: `${backup?.Status.MadeAtMs}`,
    }),
  );
}

/** Follows a request for a backup. The result is kept, because the status shows only the latest run. */
function useRequest(
  backup: BackupJson | undefined,
): [progress: string, result: BackupResult | undefined, onRequested: (request: number) => void] {
  const [state, setState] = useState<Readonly<{ request?: number; result?: BackupResult }>>({});
  const { request, result } = state;
  useEffect(() => {
    const found = backup && request !== undefined && resultOf(backup, request);
    if (found) setState({ result: found });
  }, [backup, request]);
  const isOpen = backup !== undefined && (request !== undefined || backup.Status.Run !== undefined);
  return [isOpen ? progressText(backup) : '', result, (number) => setState({ request: number })];
}

function Schedule({
  backup,
  problems,
}: Readonly<{ backup: BackupJson; problems: readonly ProblemJson[] }>) {
  if (backup.Target === '') {
    return h('p', { class: 'empty' }, 'No backups are scheduled.');
  }
  const lines = backupLines(backup, (atMs) => `${ageText(atMs)} ago`, [], problems);
  return h(
    'dl',
    { class: 'facts' },
    lines.map(([title = '', text]) => {
      const look = { class: title === title.toUpperCase() ? 'bad' : '' };
      return [h('dt', look, title.toLowerCase()), h('dd', look, text)];
    }),
  );
}

type VolumesProps = Readonly<{
  query: string;
  isReliable: boolean;
  seesAll: boolean;
  /** Undefined if the user cannot restore a volume. */
  confirm: ViewContext['confirm'] | undefined;
  /** Changes when a run finishes, which makes the list load again immediately. */
  finishedRun: string;
}>;

function VolumeBackups({ query, isReliable, seesAll, confirm, finishedRun }: VolumesProps) {
  const [opened, setOpened] = useState<Restorable>();
  const [restoreId, onStarted] = useState<string>();
  const polled = usePolled<VolumeOverviewJson>('cluster/volumes?backups=1&skipSizes=1', {
    pauseMs: 15_000,
    isSlow: true,
    revision: finishedRun,
  });
  const { last } = polled;
  const rows = (last ? backupRows(last, isReliable) : []).filter(({ name, details, state }) =>
    matches(query, name, details, state),
  );
  const warnings = last?.Warnings ?? [];
  const more = warnings.length - MAX_WARNINGS;
  const problems = [
    outdatedText(polled),
    ...warnings.slice(0, MAX_WARNINGS),
    more > 0 ? `And ${more} more. "shoal volume ls" lists all of them.` : '',
  ].filter(Boolean);
  return h(
    Panel,
    {
      name: 'page',
      title: seesAll ? 'Volumes' : 'Cluster volumes',
      ...(last && { count: rows.length }),
    },
    problems.map((text) => h('p', { key: text, class: 'problem', role: 'alert' }, text)),
    restoreId && h(RestoreNotice, { id: restoreId }),
    opened &&
      confirm &&
      h(RestoreDialog, { target: opened, confirm, onStarted, close: () => setOpened(undefined) }),
    rows.length > 0 && h(Headings, { kind: 'backup', texts: ['Volume', 'Last backup', ''] }),
    h(List<BackupRow>, {
      label: 'backups of volumes',
      items: rows,
      rowHeight: 52,
      keyOf: ({ key }) => key,
      empty: last ? emptyText(query, last.OmitsLocal ? 'No cluster volumes.' : 'No volumes.') : '',
      draw: ({ level, name, details, state, lastAtMs, target }) =>
        h(
          'div',
          { class: 'cells backup' },
          h(StatusDot, { level }),
          h(
            'span',
            { class: 'two' },
            h('span', { class: 'name', title: name }, name),
            h('span', { class: 'quiet', title: details }, details),
          ),
          h(
            'span',
            { class: 'two' },
            h(
              'span',
              null,
              lastAtMs === undefined
                ? state === 'unknown'
                  ? '–'
                  : 'none'
                : `${ageText(lastAtMs)} ago`,
            ),
            h('span', { class: 'quiet', title: state }, state),
          ),
          h(
            'span',
            { class: 'act' },
            target &&
              confirm &&
              h(ActionButton, { label: 'Backups…', onClick: () => setOpened(target) }),
          ),
        ),
    }),
  );
}
