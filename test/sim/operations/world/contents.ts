// What the agent of a host reports about its disk.
import {
  HeldStorage,
  type NodeContents,
  type NodeDescription,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Disk } from './disk.ts';
import type { Machine } from './environment.ts';

export function contentsOf({ disk, tasks }: Machine): NodeContents {
  const storage = [...disk.volumes].map(([name, { lastWrite, movedTo }]) => {
    const isEmpty = lastWrite === 0 || disk.unwritten.has(name);
    const content = movedTo !== '' ? 'outdated' : isEmpty ? 'empty' : 'data';
    return HeldStorage.fromPartial({
      kind: name.startsWith('/') ? 'path' : 'volume',
      name,
      content,
      isOpen: disk.checksWrites && content === 'empty' && tasks.usersOf(name).length > 0,
    });
  });
  return { storage, problem: '' };
}

/** Returns the lists of the volumes of binds and images that tasks have written, and that they have not. */
export function writesOf(disk: Disk): Pick<NodeDescription, 'written' | 'unwritten'> {
  const checked = [...disk.volumes]
    .filter(([name, { movedTo }]) => disk.isChecked(name) && movedTo === '')
    .map(([name, { id, origin }]) => ({
      name,
      copyId: id,
      ...(id === '' && origin && { origin }),
    }));
  const written = checked.filter(({ name }) => !disk.isUnwritten(name));
  const unwritten = checked
    .filter(({ name }) => disk.isUnwritten(name))
    .map((one) => ({ ...one, isDirectory: true }));
  return {
    written: written.length > 0 ? { volumes: written } : undefined,
    unwritten: unwritten.length > 0 ? { volumes: unwritten } : undefined,
  };
}
