import { type DiskStatus, remedyFor, usageText } from '../../../shared/disk/pressure.ts';
import type { Finding } from './types.ts';

/** Returns a problem for each state disk that is under pressure. */
export function diskPressureFindings(disks: readonly DiskStatus[]): Finding[] {
  return disks
    .filter(({ causes }) => causes.length > 0)
    .map((disk) => ({
      check: 'disk',
      level: 'problem',
      text: `disk pressure, so this node receives no new tasks: ${usageText(disk)}`,
      remedy: remedyFor(disk),
    }));
}
