import { existsSync } from 'node:fs';
import { mkdir, realpath, rename, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { CONTENT_PATH, type ShippedEntry } from '../../../../shared/shipped/archive.ts';
import { detach, runMount } from '../../../host/disk/io/mount-commands.ts';
import { namesIn } from '../../../host/process/io/processes.ts';
import { isMounted } from '../../runtime/mounts/io/container-root.ts';
import { writeEntries } from './write-entries.ts';

/**
 * Holds the shipped files that containers only read. Each secret has its own tmpfs, which the containers of this node
 * share. The run directory itself is too small for the files, and often forbids execution. Calls must not overlap.
 */
export class MemoryCopies {
  readonly #directory: string;

  /** Takes exclusive ownership of `directory`. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns the path of a secret's files, and unpacks them first if necessary. */
  async ensure(secretId: string, read: () => Promise<readonly ShippedEntry[]>): Promise<string> {
    const content = this.#contentOf(secretId);
    if (existsSync(content)) return content;
    const entries = await read();
    await this.#remove(secretId);
    const mountPoint = join(this.#directory, secretId);
    await mkdir(mountPoint, { recursive: true, mode: 0o700 });
    await runMount(['-t', 'tmpfs', '-o', 'nosuid,nodev,mode=700', 'tmpfs', mountPoint]);
    const partial = join(mountPoint, 'partial');
    await writeEntries(partial, entries);
    await rename(partial, content);
    return content;
  }

  get isEmpty(): boolean {
    return namesIn(this.#directory).length === 0;
  }

  /** Removes the copies whose path is not in `used`. */
  async removeOthers(used: ReadonlySet<string>): Promise<void> {
    for (const secretId of namesIn(this.#directory)) {
      if (!used.has(this.#contentOf(secretId))) await this.#remove(secretId);
    }
  }

  #contentOf(secretId: string): string {
    return join(this.#directory, secretId, CONTENT_PATH);
  }

  async #remove(secretId: string): Promise<void> {
    const mountPoint = join(this.#directory, secretId);
    if (!existsSync(mountPoint)) return;
    const real = await realpath(mountPoint);
    if (isMounted(real)) await detach(real);
    await rmdir(mountPoint);
  }
}
