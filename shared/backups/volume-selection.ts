import type { VolumeRowJson } from '../docker/api/volume-overview.ts';
import { ShoalError } from '../errors.ts';
import { STACK_LABEL, VOLUME_BACKUP_LABEL } from '../labels/names.ts';
import { isVolumeName } from '../model/volume/volume-name.ts';

/** `pause` copies a volume at one point in time. `live` copies it while its containers keep writing. */
export type Consistency = 'pause' | 'live';

export const DEFAULT_MAX_PAUSE_MS = 10 * 60_000;
export const LONGEST_PAUSE_MS = 24 * 3600_000;
export const MAX_SELECTED_VOLUMES = 1000;
const MAX_EXCLUSION = 400;

/** Parses entries of the form `NAME`, `NAME:pause` or `NAME:live`. Throws ShoalError `invalid-argument`. */
export function selectedVolumes(entries: readonly string[]): Map<string, Consistency> {
  const selected = new Map<string, Consistency>();
  for (const entry of entries) {
    const [name = '', mode = 'pause', ...more] = entry.split(':');
    if (!isVolumeName(name) || (mode !== 'pause' && mode !== 'live') || more.length > 0) {
      throw invalid(`backups: "${entry}" is not a valid volume: use NAME, NAME:pause or NAME:live`);
    }
    if (selected.has(name)) throw invalid(`backups: volume ${name} is listed twice`);
    selected.set(name, mode);
  }
  return selected;
}

/** Throws ShoalError `invalid-argument` unless the entry is a volume's name or has the form `SERVICE:NAME_IN_FILE`. */
export function checkExclusion(entry: string): void {
  if (entry.length > MAX_EXCLUSION || !(isVolumeName(entry) || /^[\w][\w.-]*:.+$/.test(entry))) {
    throw invalid(
      `backups: cannot exclude ${JSON.stringify(entry.slice(0, MAX_EXCLUSION))}: use a volume's name, or SERVICE:SOURCE from "shoal volume ls"`,
    );
  }
}

/** Returns the entries that exclude a volume. */
export function exclusionsOf({ Name, Users = [] }: VolumeRowJson): string[] {
  return [Name, ...Users.map(({ Service, NameInFile }) => `${Service}:${NameInFile}`)];
}

/** Returns the stack that created a volume, and those whose services mount it. */
export function stacksOf({ Labels, Users = [] }: VolumeRowJson): string[] {
  return [Labels[STACK_LABEL] ?? '', ...Users.map(({ Stack }) => Stack)].filter(Boolean);
}

/** Returns undefined if the labels request no backup. Throws ShoalError `invalid-argument` for an unknown value. */
export function labeledConsistency(
  labels: Readonly<Record<string, string>>,
): Consistency | undefined {
  const value = labels[VOLUME_BACKUP_LABEL] ?? 'off';
  if (value === 'off') return undefined;
  if (value === 'pause' || value === 'live') return value;
  throw invalid(`the label ${VOLUME_BACKUP_LABEL} must be pause, live or off`);
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
