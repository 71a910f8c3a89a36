// Obtains the permission to pause the tasks of a group of volumes, and keeps it in the store while they are copied.
import { sleep } from '../../../shared/clock.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { BackupRun, BackupStatus, type Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isOnNode } from '../../../shared/model/service/task-state.ts';
import { expandedName } from '../../../shared/model/volume/expanded-name.ts';
import { usesOfVolume } from '../../../shared/model/volume/service-volumes.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { usesVolume } from '../../model/volumes/claims.ts';
import { grantPause } from '../../safety/backup-pause.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { updateStatus } from './loop.ts';
import { sourceNode } from './node-archives.ts';
import type { SelectedVolume } from './pause-groups.ts';

export type PausePermitDeps = Pick<LeaderDeps, 'writer' | 'clock' | 'liveness'> &
  Readonly<{ store: ReadView }>;

/** Long enough for the restart of a replica, or for one step of an update. */
const FIRST_WAIT_MS = 120_000;
/** The limit after a wait has timed out, so that a lost node does not cost the full wait for each volume. */
const LATER_WAIT_MS = 15_000;
const POLL_MS = 250;

/** Asks the availability rule before each pause of one backup. */
export class PausePermits {
  readonly #deps: PausePermitDeps;
  readonly #signal: AbortSignal;
  /** The ids of the records of local volumes, each with its node, from the time of the survey. */
  readonly #surveyed: ReadonlyMap<string, string>;
  #waitMs = FIRST_WAIT_MS;
  #hasWritten = false;

  constructor(deps: PausePermitDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
    this.#surveyed = new Map([...deps.store.all('location')].map(({ id, nodeId }) => [id, nodeId]));
  }

  /** Waits until the group's tasks can be paused, and records that. Throws after the time limit. Call `release` in both cases. */
  async acquire(group: readonly SelectedVolume[]): Promise<void> {
    const { store, clock, liveness } = this.#deps;
    const paused = group.filter(({ consistency }) => consistency === 'pause');
    if (paused.length === 0) return;
    const deadlineMs = clock.monotonicMs() + this.#waitMs;
    for (;;) {
      if (store.cluster()?.spec?.backupSchedule?.volumes === undefined)
        throw new Error('the backup of volumes was turned off');
      // The wait is often for a drain, which can move this volume too.
      if (paused.some((volume) => this.#hasMoved(volume)))
        throw new Error('the volume has moved to another node: run "shoal backup now" again');
      const tasks = new Set(paused.flatMap((volume) => usersOf(store, volume)));
      const { refusal, actions, taskIds } = grantPause(store, [...tasks], liveness);
      if (taskIds?.length === 0) return;
      const isLate = clock.monotonicMs() >= deadlineMs;
      if (refusal === undefined) {
        if (await this.#write({ pausedTaskIds: taskIds, obstacle: undefined }, actions, isLate))
          return;
      } else if (isLate) {
        const seconds = this.#waitMs / 1000;
        this.#waitMs = LATER_WAIT_MS;
        throw new Error(reasonText({ code: 'pause-refused', seconds, cause: refusal }));
      } else {
        const obstacle = reasonText({
          code: 'pause-waiting',
          volume: paused[0]?.row.Name ?? '',
          cause: refusal,
        });
        if (obstacle !== store.cluster()?.backupStatus?.run?.obstacle)
          await this.#write({ pausedTaskIds: [], obstacle }, [], false);
      }
      await sleep(clock, POLL_MS, this.#signal);
    }
  }

  /** Returns the paused tasks to their budgets. After a change of leader, the next run or the idle loop does that. */
  async release(): Promise<void> {
    if (!this.#hasWritten || this.#signal.aborted) return;
    await updateStatus(
      this.#deps,
      ({ run, ...status }) => ({
        ...status,
        run: run && { ...run, pausedTaskIds: [], obstacle: undefined },
      }),
      this.#signal,
    );
    this.#hasWritten = false;
  }

  /** Returns false if the write has failed and can be retried with a new decision. */
  async #write(
    change: Partial<BackupRun>,
    actions: readonly StoreAction[],
    isLast: boolean,
  ): Promise<boolean> {
    const { store, writer } = this.#deps;
    const cluster = store.cluster();
    if (cluster === undefined) throw new Error('the cluster has not been initialized');
    const status = cluster.backupStatus ?? BackupStatus.create();
    const backupStatus = { ...status, run: { ...(status.run ?? BackupRun.create()), ...change } };
    // A write that fails can still be applied.
    this.#hasWritten = true;
    try {
      await writer.write(
        [...actions, updateAction('cluster', { ...cluster, backupStatus })],
        this.#signal,
      );
      return true;
    } catch (error) {
      if (isLast || !isShoalError(error)) throw error;
      return false;
    }
  }

  #hasMoved({ row }: SelectedVolume): boolean {
    const from = row.ID === '' ? row.Nodes[0]?.ID : undefined;
    return (
      from !== undefined &&
      this.#deps.store
        .byKey('location', 'volume', row.Name)
        .some(({ id, nodeId }) => this.#surveyed.get(id) === from && nodeId !== from)
    );
  }
}

/** Returns the tasks that the node pauses for a volume. These are all that mount it, even if they only read. */
function usersOf(view: ReadView, { row, consistency }: SelectedVolume): Task[] {
  const node = sourceNode(view, row, consistency);
  return [...view.tasksOfNode(node.id)].filter((task) => {
    const service = view.get('service', task.serviceId);
    if (service === undefined || !isOnNode(task)) return false;
    if (row.ID !== '') return usesVolume(task, row.ID);
    return (task.spec?.container?.mounts ?? []).some(({ type, source }) => {
      if (type !== 'volume') return false;
      const name = expandedName(service, source, task.slot);
      // The name of a global service's volume can contain the node.
      return name === undefined
        ? usesOfVolume({ services: [service], locations: [] }, row.Name, node).length > 0
        : name === row.Name;
    });
  });
}
