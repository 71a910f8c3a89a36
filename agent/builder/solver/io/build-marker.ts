import { existsSync, rmSync, writeFileSync } from 'node:fs';

/**
 * A marker file that exists while builds are running. If it exists at startup, the previous daemon was killed during a
 * build.
 */
export class BuildMarker {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  get isSet(): boolean {
    return existsSync(this.#path);
  }

  set(): void {
    if (!this.isSet) writeFileSync(this.#path, '');
  }

  clear(): void {
    rmSync(this.#path, { force: true });
  }
}
