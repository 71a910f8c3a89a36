import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { textOf } from '../../../host/process/io/processes.ts';

/**
 * Returns an ID that stays the same across daemon restarts and changes when the host reboots. The ID is stored in
 * `runDir`, which must be on a tmpfs. The kernel's boot ID would miss the reboot of a host that is itself a container.
 */
export function bootId(runDir: string): string {
  const path = join(runDir, 'boot-id');
  const stored = textOf(path);
  if (stored !== '') return stored;
  const id = randomUUID();
  replaceFileSync(path, id);
  return id;
}
