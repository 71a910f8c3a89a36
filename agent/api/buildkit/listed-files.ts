import { ShoalError } from '../../../shared/errors.ts';
import { followLinks } from '../../builder/context/follow-links.ts';
import { type FileKind, kindOf } from './file-modes.ts';
import { ListingCheck } from './listing.ts';
import type { Stat } from './packets.ts';

const MAX_FILES = 100_000;

export type ListedFile = Readonly<{
  /** Position in the listing, by which the client identifies the file. */
  id: number;
  kind: FileKind;
  size: number;
  linkname: string;
}>;

/** An in-memory copy of a client's directory listing, used to read a few files without caching them. */
export class ListedFiles {
  readonly #check = new ListingCheck();
  readonly #files = new Map<string, ListedFile>();

  /** Adds an entry. Throws ShoalError if the listing is invalid or too long. */
  add(stat: Stat): void {
    this.#check.add(stat);
    const id = this.#files.size;
    if (id >= MAX_FILES) {
      throw new ShoalError(
        'resource-exhausted',
        `expected a single file, but the client sent a directory that contains "${stat.path}"`,
      );
    }
    const { size, linkname } = stat;
    this.#files.set(stat.path, { id, kind: kindOf(stat.mode), size, linkname });
  }

  /** Finds a file, resolving symlinks as if the directory were `/`. Returns undefined if the path does not exist. */
  async find(path: string): Promise<ListedFile | undefined> {
    const found = await followLinks(path, async (segments) => {
      const file = this.#files.get(segments.join('/'));
      return file?.kind === 'symlink' ? file.linkname : file && null;
    });
    return found && this.#files.get(found.join('/'));
  }
}
