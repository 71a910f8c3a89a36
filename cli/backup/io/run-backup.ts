import { delayText } from '../../../shared/backups/status-lines.ts';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { reasonPrinter } from '../../output/io/output.ts';

const OPERATION = { subject: 'the backup', check: 'shoal backup status', intervalMs: 500 };
const TIMEOUT_MS = 3600_000;

/**
 * Requests an immediate backup to the target of the backup schedule and waits for it. Rejects with the reason if the
 * backup fails.
 */
export async function runBackup(
  engine: Pick<Engine, 'get' | 'post'>,
  path: string,
  isNewTarget = false,
): Promise<BackupJson> {
  const { Requests: last } = await repeat(() => engine.get<BackupJson>(path), OPERATION);
  const query = `?after=${last}${isNewTarget ? '&newTarget=1' : ''}`;
  const request = () => engine.post<{ Requests: number }>(`${path}/run${query}`);
  const { Requests } = await repeat(request, OPERATION);
  let endMs = performance.now() + TIMEOUT_MS;
  const showReasons = reasonPrinter();
  let wasDelayed = false;
  return follow(OPERATION, async () => {
    const found = await engine.get<BackupJson>(path);
    if (found.Status.Requests >= Requests) {
      if (found.Status.Error !== '')
        throw new Error([found.Status.Error, ...(found.Status.Volumes?.Errors ?? [])].join('\n'));
      return found;
    }
    const reason = delayText(found);
    showReasons(reason === undefined ? [] : [reason]);
    // A backup that was delayed gets the whole time once it has started.
    if (wasDelayed && reason === undefined) endMs = performance.now() + TIMEOUT_MS;
    wasDelayed = reason !== undefined;
    if (reason !== undefined && performance.now() > endMs)
      throw new Error(
        `the backup has not ${found.Status.Run?.AwaitedNode ? 'started' : 'finished'}, and is still ${reason}`,
      );
    if (performance.now() > endMs)
      throw new Error(
        'timed out waiting for the backup: check its progress with "shoal backup status"',
      );
    return undefined;
  });
}

/** Requests the removal of the expired backups, and waits for it. A backup in progress ends first. */
export async function runPrune(engine: Pick<Engine, 'get' | 'post'>, path: string) {
  const operation = { ...OPERATION, subject: 'the removal of expired backups' };
  const request = () => engine.post<{ Requests: number }>(`${path}/prune`);
  const { Requests } = await repeat(request, operation);
  return follow(operation, async () => {
    const found = await engine.get<BackupJson>(path);
    const { Prune } = found.Status;
    if (Prune === undefined || Prune.Requests < Requests) {
      if (found.Target === '') throw new Error('backups were turned off meanwhile');
      return undefined;
    }
    if (Prune.Error !== '') throw new Error(`cannot remove the expired backups: ${Prune.Error}`);
    return { ...found, removed: Prune.Removed };
  });
}
