import { HeldStorage, type NodeContents } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Disk } from './disk.ts';

/** Returns what the agent of a host would report about its disk. */
export function contentsOf({ volumes, unwritten }: Disk): NodeContents {
  const storage = [...volumes].map(([name, { lastWrite, movedTo }]) => {
    const isEmpty = lastWrite === 0 || unwritten.has(name);
    const content = movedTo !== '' ? 'outdated' : isEmpty ? 'empty' : 'data';
    return HeldStorage.fromPartial({
      kind: name.startsWith('/') ? 'path' : 'volume',
      name,
      content,
    });
  });
  return { storage, problem: '' };
}
