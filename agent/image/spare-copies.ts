import type { Log } from '../../shared/log.ts';
import type { NamedImage } from './catalog.ts';
import { spareCopies } from './garbage.ts';
import type { ImageHolds } from './holds.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';
import type { ImageUnpacker } from './unpacker.ts';

type SpareCopiesDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  holds: ImageHolds;
  unpacker: ImageUnpacker;
  log: Log;
}>;

/** Removes the second copies of images from registries, so that they never keep a disk nearly full. */
export class SpareCopies {
  readonly #deps: SpareCopiesDeps;

  constructor(deps: SpareCopiesDeps) {
    this.#deps = deps;
  }

  /** Removes copies until `missingBytes` returns 0. Keeps those that this host uses, and the last copy of a running image. */
  freeSpace(
    missingBytes: () => number,
    isUsed: (image: NamedImage) => Promise<boolean>,
  ): Promise<void> {
    const { store, names, holds, unpacker, log } = this.#deps;
    return holds.whileStable(async () => {
      for (const own of spareCopies((await names.read()).named)) {
        if (missingBytes() === 0) return;
        const copy = own.find(({ isSpare }) => isSpare);
        if (!copy || (await isUsed(copy)) || holds.isIndispensable(copy.targetDigest)) continue;
        try {
          for (const each of own) await store.removeName(each.name, each === own.at(-1));
        } finally {
          store.forget(copy.targetDigest);
          unpacker.forget(copy.imageId);
          names.changed();
        }
        log.info('removed the second copy of an image to free disk space', { image: copy.name });
      }
    });
  }
}
