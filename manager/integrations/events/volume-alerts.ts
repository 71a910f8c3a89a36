import { sleepOrAbort } from '../../../shared/clock.ts';
import type { Alert } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  collectReports,
  type NodeGet,
  type NodeReport,
} from '../../../shared/volumes/node-report.ts';
import { claimingNodes, volumeOverview } from '../../../shared/volumes/overview.ts';
import type { LeaderDeps } from '../../model/loop.ts';
import { volumeObjects } from '../../model/volume-objects.ts';
import { WakeSignal } from '../../model/wake-signal.ts';
import { createAction, removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import {
  type AlertKind,
  alertId,
  alertOf,
  type Finding,
  isRestartingAsPlanned,
  nearlyFullVolume,
  unhealthyVolume,
  volumeBackupFailed,
} from './alert-rules.ts';
import { isSink } from './settings.ts';

type Deps = Pick<LeaderDeps, 'store' | 'writer' | 'clock'> & Readonly<{ getFromNode: NodeGet }>;

const ROUND_MS = 30_000;
const WAKING_TABLES: readonly string[] = ['config', 'volume', 'cluster'];

/**
 * Runs the leader loop for the alerts about volumes. The leader requests the usage from the nodes, and writes only when
 * an alert begins or ends. A condition must be seen in two rounds in a row, so that a normal failover raises no alert.
 */
export async function runVolumeAlerts(deps: Deps, signal: AbortSignal): Promise<void> {
  const { store, writer, clock } = deps;
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => WAKING_TABLES.includes(table))) wakeup.notify();
  });
  let seen = new Set<string>();
  try {
    while (!signal.aborted) {
      if (!hasWork(store)) {
        seen.clear();
        await wakeup.wait(signal);
        continue;
      }
      const nodes = claimingNodes(volumeObjects(store));
      const reports = await collectReports(
        { get: deps.getFromNode, clock },
        nodes,
        'mounted',
        signal,
      );
      const active = hasWork(store) ? activeAlerts(store, reports) : [];
      const ids = new Set(active.map(({ id }) => id));
      const actions = [
        ...storedAlerts(store)
          .filter(({ id }) => !ids.has(id))
          .map(({ id }) => removeAction('alert', id)),
        ...active
          .filter(({ id }) => seen.has(id) && !store.get('alert', id))
          .map((alert) => createAction('alert', alert)),
      ];
      for (const action of actions) await writer.write([action], signal);
      seen = ids;
      await sleepOrAbort(clock, ROUND_MS, signal);
    }
  } finally {
    unsubscribe();
  }
}

/** Without a sink there are no alerts, and the loop in alerts.ts removes the stored ones. */
function hasWork(view: ReadView): boolean {
  const hasSubject =
    view.count('volume') > 0 ||
    volumeBackupFailed(view.cluster()).message !== undefined ||
    storedAlerts(view).length > 0;
  return hasSubject && [...view.all('config')].some(isSink);
}

function storedAlerts(view: ReadView): Alert[] {
  return [...view.all('alert')].filter(({ kind }) => kind.startsWith('volume-'));
}

function activeAlerts(view: ReadView, reports: readonly NodeReport[]): Alert[] {
  const check = (
    kind: AlertKind,
    id: string,
    name: string,
    rule: (isActive: boolean) => Finding,
  ) => {
    const { message } = rule(view.get('alert', alertId(kind, id)) !== undefined);
    return message === undefined ? [] : [alertOf(kind, { id, name }, message)];
  };
  const hasRestartingCopy = (volumeId: string) =>
    view
      .get('volume', volumeId)
      ?.replication?.copies.some((id) => isRestartingAsPlanned(view.get('node', id)));
  const cluster = view.cluster();
  return [
    ...volumeOverview(volumeObjects(view), reports)
      .Volumes.filter(({ ID }) => ID !== '')
      .flatMap((row) => [
        ...check('volume-degraded', row.ID, row.Name, (isActive) =>
          !isActive && hasRestartingCopy(row.ID) ? {} : unhealthyVolume(row, 'degraded', isActive),
        ),
        ...check('volume-waiting', row.ID, row.Name, (isActive) =>
          unhealthyVolume(row, 'waiting', isActive),
        ),
        ...check('volume-nearly-full', row.ID, row.Name, (isActive) =>
          nearlyFullVolume(row, isActive),
        ),
      ]),
    ...check('volume-backup-failed', cluster?.id ?? '', cluster?.spec?.name ?? '', () =>
      volumeBackupFailed(cluster),
    ),
  ];
}
