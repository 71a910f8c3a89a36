import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import type { Log } from '../../../shared/log.ts';
import { BACKUP_LEASE_MS, BACKUP_LEASE_PATH } from '../../../shared/volumes/backup-stream.ts';
import type { NodeGet } from '../../../shared/volumes/node-report.ts';

const RENEW_INTERVAL_MS = BACKUP_LEASE_MS / 5;

/**
 * Renews the lease of a volume's backup until the signal aborts or the node does not have the lease. The leader stops
 * reading while it uploads a part, and without the lease the node could not distinguish that from a lost host.
 */
export async function renewLease(
  { clock, log, getFromNode }: Readonly<{ clock: Clock; log: Log; getFromNode: NodeGet }>,
  node: TaskContainer,
  lease: string,
  signal: AbortSignal,
): Promise<void> {
  const path = `${BACKUP_LEASE_PATH}?${new URLSearchParams({ lease })}`;
  const ended = new AbortController();
  const active = AbortSignal.any([signal, ended.signal]);
  const renew = async () => {
    const done = new AbortController();
    const stop = () => done.abort();
    const timer = clock.after(BACKUP_LEASE_MS, stop);
    active.addEventListener('abort', stop);
    try {
      if ((await getFromNode(node, path, done.signal, 'POST')).status === 404) ended.abort();
    } catch (error) {
      log.debug('cannot renew the lease of a volume backup', { error: messageOf(error) });
    } finally {
      timer.cancel();
      active.removeEventListener('abort', stop);
      stop();
    }
  };
  await sleepOrAbort(clock, RENEW_INTERVAL_MS, active);
  while (!active.aborted) {
    // A slow renewal must not delay the next one.
    void renew();
    await sleepOrAbort(clock, RENEW_INTERVAL_MS, active);
  }
}
