import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { readTextOrEmpty } from '../../../host/process/io/processes.ts';

/**
 * Returns an ID that stays the same across daemon restarts and changes when the host reboots. It combines the kernel's
 * boot ID with a random ID that is stored in `runDir`. The first alone would miss the reboot of a host that is itself a
 * container, and the second alone would miss a reboot if `runDir` is on a disk.
 */
export function bootId(
  runDir: string,
  kernelBootId = readTextOrEmpty('/proc/sys/kernel/random/boot_id').trim(),
): string {
  const path = join(runDir, 'boot-id');
  const stored = readTextOrEmpty(path);
  if (stored.startsWith(`${kernelBootId}/`)) return stored;
  const id = `${kernelBootId}/${randomUUID()}`;
  replaceFileSync(path, id);
  return id;
}
