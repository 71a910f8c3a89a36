import { CopyStart, type LocalVolumeUse } from '../../../shared/gen/shoal/v1/objects.ts';
import type { CopyMarks, Volume } from './types.ts';

/** The volumes on a node that match a name or a copy id. */
export type FoundCopies = Readonly<{
  /** The volume that has the name. */
  present: Volume | undefined;
  /** The volume with the copy id that was set aside from the name. */
  setAside: Volume | undefined;
  staged: 'finished' | 'unfinished' | undefined;
}>;

export type CopyChoice =
  /** Use the present volume, or create it, and give it the copy id. */
  | Readonly<{ kind: 'present' }>
  /** These three first set aside the present volume. */
  | Readonly<{ kind: 'staged' }>
  | Readonly<{ kind: 'set-aside'; volume: Volume }>
  | Readonly<{ kind: 'new' }>
  | Readonly<{ kind: 'refuse'; why: string }>;

/** The `movedTo` of a copy that was converted. It cannot be the name of a node. */
export const CONVERTED = 'a replicated volume';

/** Decides which data a task gets. The result is the same if a crash interrupted an earlier attempt. */
export function chooseCopy(
  { name, copyId, start, mustExist }: Omit<LocalVolumeUse, 'leftOn'>,
  { present, setAside, staged }: FoundCopies,
): CopyChoice {
  const refuse = (why: string): CopyChoice => ({
    kind: 'refuse',
    why: `${why}: choose the node that has the current data with "shoal volume use ${name} NODE"`,
  });
  const unlessRetired = (volume: Volume | undefined, choice: CopyChoice) =>
    volume?.movedTo === undefined || start === CopyStart.ADOPT
      ? choice
      : refuse(outdatedText(name, volume.movedTo));

  if (present?.copyId === copyId) return unlessRetired(present, { kind: 'present' });
  if (staged === 'finished') return { kind: 'staged' };
  if (setAside !== undefined)
    return unlessRetired(setAside, { kind: 'set-aside', volume: setAside });
  if (start === CopyStart.ADOPT) return { kind: 'present' };
  if (start === CopyStart.EMPTY) return { kind: 'new' };
  if (staged === 'unfinished')
    return refuse(`the copy of volume ${name} on this node is incomplete`);
  if (start === CopyStart.REUSE)
    return { kind: present?.movedTo === undefined ? 'present' : 'new' };
  if (present === undefined && mustExist) {
    const why = `volume ${name} had data, but was removed from this node: restore it with "shoal backup restore BACKUP --replace", or start without the data with "shoal volume empty ${name}"`;
    return { kind: 'refuse', why };
  }
  const other = refuse(`volume ${name} on this node is not the copy that the service last used`);
  return unlessRetired(present, present?.copyId === undefined ? { kind: 'present' } : other);
}

export function isOutdated({ movedTo, setAsideFrom }: CopyMarks): boolean {
  return movedTo !== undefined || setAsideFrom !== undefined;
}

export function outdatedText(name: string, movedTo: string): string {
  return `volume ${name} on this node is outdated, because its data moved to ${movedTo === CONVERTED ? CONVERTED : `node ${movedTo}`}`;
}
