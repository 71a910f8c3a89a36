import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { arrayOf, isString } from '../../../../shared/json/shape.ts';

/** A container that is being created or removed, and its anonymous volumes. */
export type PendingOperation = Readonly<{ id: string; volumes: readonly string[] }>;

/**
 * Marker files for operations that need cleanup if this process crashes, one per container. They are not synced when
 * written. The page cache survives a process crash, and a sync would add disk latency to every container start.
 */
export class PendingOperationFiles {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  begin({ id, volumes }: PendingOperation): void {
    writeFileSync(join(this.#directory, id), JSON.stringify(volumes), { mode: 0o600 });
  }

  end(id: string): void {
    rmSync(join(this.#directory, id), { force: true });
  }

  /**
   * Makes the deletion of the marker files of completed operations durable. A file that reappeared after a power loss
   * would cause its container to be removed.
   */
  sync(): Promise<void> {
    return syncDirectory(this.#directory);
  }

  leftovers(): (PendingOperation & Readonly<{ sinceMs: number }>)[] {
    return readdirSync(this.#directory).map((id) => {
      const path = join(this.#directory, id);
      const noted = parseJson(readFileSync(path, 'utf8'));
      // The marker file of a pending operation lists the container's anonymous volumes. If the file is corrupt, those
      // volumes remain until they are pruned.
      const volumes = arrayOf(isString)(noted) ? (noted as string[]) : [];
      return { id, volumes, sinceMs: statSync(path).mtimeMs };
    });
  }
}
