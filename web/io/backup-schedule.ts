import { changeSchedule, type ScheduleChange } from '../../shared/backups/schedule-change.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { FileJson } from '../../shared/docker/api/swarm.ts';
import { messageOf } from '../../shared/errors.ts';
import { base64Of } from '../../shared/text/base64.ts';
import { get, post, remove } from './api.ts';

const PATH = 'cluster/backup-schedule';

/** Returns the schedule and the names of all secrets. */
export async function loadSchedule(): Promise<Readonly<{ backup: BackupJson; secrets: string[] }>> {
  const [backup, secrets] = await Promise.all([get<BackupJson>(PATH), get<FileJson[]>('secrets')]);
  return { backup, secrets: secrets.map(({ Spec }) => Spec.Name).sort() };
}

/**
 * Creates `newSecrets`, which has contents by name, and stores the schedule. After a failure, it removes those secrets.
 * The managers refuse that removal if the schedule was stored after all.
 */
export async function saveSchedule(
  change: ScheduleChange,
  newSecrets: ReadonlyMap<string, string>,
): Promise<void> {
  const created: string[] = [];
  try {
    for (const [Name, text] of newSecrets) {
      await post('secrets/create', { Name, Data: base64Of(new TextEncoder().encode(text)) });
      created.push(Name);
    }
    await changeSchedule({ read: () => get(PATH), write: (body) => post(PATH, body) }, change);
  } catch (error) {
    const removals = created.map((name) =>
      remove(`secrets/${name}`).then(
        () => [],
        (failure: unknown) => [`The new secret ${name} remains: ${messageOf(failure)}`],
      ),
    );
    const remaining = (await Promise.all(removals)).flat();
    throw new Error([messageOf(error), ...remaining].join('\n'), { cause: error });
  }
}
