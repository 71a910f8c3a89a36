import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { syncDirectory } from '../../../shared/io/disk-sync.ts';
import { parseJson } from '../../../shared/json-fields.ts';
import { arrayOf, isString } from '../../../shared/json-shape.ts';

/** A container that is being made or removed, with the volumes that were made for it alone. */
export type HalfDone = Readonly<{ id: string; volumes: readonly string[] }>;

/**
 * Notes of work that leaves something behind when this process dies in its middle: one file for each container. They live
 * in the page cache, which a crash of this process does not touch; writing them through would cost each start a disk's time.
 */
export class HalfDoneFiles {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  }

  begin({ id, volumes }: HalfDone): void {
    writeFileSync(join(this.#folder, id), JSON.stringify(volumes), { mode: 0o600 });
  }

  end(id: string): void {
    rmSync(join(this.#folder, id), { force: true });
  }

  /** Makes the notes that have ended stay away after a power loss. A note that came back would remove its container. */
  sync(): Promise<void> {
    return syncDirectory(this.#folder);
  }

  left(): (HalfDone & Readonly<{ sinceMs: number }>)[] {
    return readdirSync(this.#folder).map((id) => {
      const path = join(this.#folder, id);
      const noted = parseJson(readFileSync(path, 'utf8'));
      // If the note is damaged, the volumes stay until they are pruned.
      const volumes = arrayOf(isString)(noted) ? (noted as string[]) : [];
      return { id, volumes, sinceMs: statSync(path).mtimeMs };
    });
  }
}
