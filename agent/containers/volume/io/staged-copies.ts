import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { createDirectory, removeDurably } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import type { FoundCopies } from '../copy-choice.ts';
import { checkVolumeName } from '../names.ts';
import { METADATA_FILE } from './local-volumes.ts';

/** Identifies a copy. Volumes that move together have the same id. */
export type CopyKey = Readonly<{ name: string; copyId: string }>;

/** With a volume name of the maximum length, the id must fit into a file name. */
const COPY_ID = /^[\w.-]{1,54}$/;

/**
 * The directories that receive volumes from other nodes, `<volumes>/.staged/<name>@<copy id>`. The subdirectory `volume`
 * has the layout of a volume, so one rename puts it in place. The copy is finished if that directory has its metadata.
 */
export class StagedCopies {
  readonly #directory: string;
  readonly #tool: FileTool;

  constructor(volumesDirectory: string, tool: FileTool) {
    this.#directory = join(volumesDirectory, '.staged');
    this.#tool = tool;
  }

  pathOf(key: CopyKey): string {
    return join(this.#directory, directoryName(key));
  }

  homeOf(key: CopyKey): string {
    return join(this.pathOf(key), 'volume');
  }

  async stateOf(key: CopyKey): Promise<FoundCopies['staged']> {
    const entries = await readdir(this.homeOf(key)).catch(ifNotFound(undefined));
    return entries && (entries.includes(METADATA_FILE) ? 'finished' : 'unfinished');
  }

  /** Creates the staging directory if necessary, and marks the copy as unfinished. */
  async begin(key: CopyKey): Promise<void> {
    await createDirectory(this.pathOf(key), 0o700);
    await createDirectory(join(this.homeOf(key), '_data'), 0o755);
    await this.unfinish(key);
  }

  unfinish(key: CopyKey): Promise<void> {
    return removeDurably(join(this.homeOf(key), METADATA_FILE));
  }

  /** Removes a copy that is not marked as finished. */
  async remove(key: CopyKey): Promise<void> {
    if ((await this.changedAtMs(key)) === undefined) return;
    const args = ['sync-discard', this.#directory, directoryName(key)];
    await this.#tool.read(args, new AbortController().signal);
  }

  /** Returns when a pass last started or ended, or undefined if the directory does not exist. */
  async changedAtMs(key: CopyKey): Promise<number | undefined> {
    return (await lstat(this.pathOf(key)).catch(ifNotFound(undefined)))?.mtimeMs;
  }

  async list(): Promise<CopyKey[]> {
    const entries = await readdir(this.#directory).catch(ifNotFound<string[]>([]));
    return entries.flatMap((entry) => {
      const [name = '', copyId] = entry.split('@');
      return copyId === undefined ? [] : [{ name, copyId }];
    });
  }
}

function directoryName({ name, copyId }: CopyKey): string {
  checkVolumeName(name);
  if (!COPY_ID.test(copyId))
    throw new ShoalError('invalid-argument', `invalid copy id "${copyId}"`);
  return `${name}@${copyId}`;
}
