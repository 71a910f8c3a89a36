import { readFile } from 'node:fs/promises';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { isString, recordOf } from '../../../../shared/json/shape.ts';

/**
 * Remembers storage after its containers are gone, because nothing else on a host shows what it was used for. A key is a host
 * path to which a task could write, or the name of a volume that has only held generated files. The value is the service's name.
 */
export class UsedStorage {
  readonly #file: string;
  readonly #entries = new Map<string, string>();
  #isLoaded = false;
  #isChanged = false;

  constructor(file: string) {
    this.#file = file;
  }

  /** Throws if the file cannot be read. Entries that were set earlier are kept. */
  async load(): Promise<ReadonlyMap<string, string>> {
    if (this.#isLoaded) return this.#entries;
    const stored = parseJson(await readFile(this.#file, 'utf8').catch(ifNotFound('{}')));
    if (!recordOf(isString)(stored))
      throw new Error(
        `${this.#file} is damaged: check the host paths yourself, and delete the file`,
      );
    for (const [name, service] of Object.entries(stored as Record<string, string>))
      if (!this.#entries.has(name)) this.#entries.set(name, service);
    this.#isLoaded = true;
    return this.#entries;
  }

  set(name: string, service: string): void {
    this.#isChanged ||= this.#entries.get(name) !== service;
    this.#entries.set(name, service);
  }

  delete(name: string): void {
    if (this.#entries.delete(name)) this.#isChanged = true;
  }

  /** Writes the changes. Calls must not overlap. */
  async save(): Promise<void> {
    if (!this.#isChanged) return;
    const content = JSON.stringify(Object.fromEntries(await this.load()));
    await replaceFile(this.#file, content);
    this.#isChanged = content !== JSON.stringify(Object.fromEntries(this.#entries));
  }
}
