import { existsSync, rmSync, writeFileSync } from 'node:fs';

/** A file that is there while this host builds: a daemon that finds it at its start follows one that was killed. */
export class BuildMark {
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
