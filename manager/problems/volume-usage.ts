import { sleepOrAbort } from '../../shared/clock.ts';
import { collectReports, type NodeGet } from '../../shared/volumes/node-report.ts';
import { claimingNodes, volumeOverview } from '../../shared/volumes/overview.ts';
import { usedPercent } from '../../shared/volumes/row-text.ts';
import type { LeaderDeps } from '../model/loop/loop.ts';
import { WakeSignal } from '../model/loop/wake-signal.ts';
import { volumeObjects } from '../model/volumes/volume-objects.ts';

export type VolumeUsageDeps = Pick<LeaderDeps, 'store' | 'clock'> &
  Readonly<{ getFromNode: NodeGet }>;

const POLL_MS = 30_000;

/**
 * Requests the usage of the cluster volumes from the nodes that have mounted them, until the signal aborts. `report`
 * receives the used percentages by volume id. Without a mounted volume, no timer runs.
 */
export async function pollVolumeUsage(
  { store, clock, getFromNode: get }: VolumeUsageDeps,
  report: (percentages: ReadonlyMap<string, number | undefined>) => void,
  signal: AbortSignal,
): Promise<void> {
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'claim')) wakeup.notify();
  });
  try {
    while (!signal.aborted) {
      const objects = volumeObjects(store);
      const reports = await collectReports(
        { get, clock },
        claimingNodes(objects),
        'mounted',
        signal,
      );
      const { Volumes } = volumeOverview(objects, reports);
      if (signal.aborted) return;
      report(new Map(Volumes.map((row) => [row.ID, usedPercent(row)])));
      if (objects.claims.length > 0) await sleepOrAbort(clock, POLL_MS, signal);
      else await wakeup.wait(signal);
    }
  } finally {
    unsubscribe();
  }
}
