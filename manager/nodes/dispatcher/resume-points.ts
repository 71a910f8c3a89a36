import { SHOAL_VERSION } from '../../../shared/version.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { countUpTo } from './topic-log.ts';

/** Minimum number of recent commits from which a session can resume. */
const KEPT_COMMITS = 16_384;

/**
 * Issues and validates the tokens with which agents resume their topics on any manager.
 *
 * A token names a commit by its index and its proposal time, and a manager accepts the token only if it has applied that
 * same commit. The index alone would not be enough. After `--force-new-cluster` or a restore from a backup, an index can
 * stand for a different state. A manager that skipped the commit by installing a snapshot does not know what changed
 * after it. The token also names the manager's version, because another version may build different items.
 */
export class ResumePoints {
  #indexes: number[] = [];
  #timesMs: number[] = [];
  #token = '';

  committed({ index, atMs }: ChangeBatch): void {
    this.#token = atMs === undefined ? '' : tokenOf(index, atMs);
    if (atMs === undefined) return;
    this.#indexes.push(index);
    this.#timesMs.push(atMs);
    if (this.#indexes.length < 2 * KEPT_COMMITS) return;
    this.#indexes = this.#indexes.slice(KEPT_COMMITS);
    this.#timesMs = this.#timesMs.slice(KEPT_COMMITS);
  }

  /** The token of the current state. It is empty from a start or a snapshot until the next commit. */
  get token(): string {
    return this.#token;
  }

  /** Returns the store index that a token stands for, or undefined if this manager cannot resume from it. */
  revisionOf(token: string): number | undefined {
    const index = Number.parseInt(token, 36);
    const at = countUpTo(this.#indexes, index) - 1;
    if (this.#indexes[at] !== index) return undefined;
    return tokenOf(index, this.#timesMs[at] ?? 0) === token ? index : undefined;
  }

  /** Reports whether a token that was issued at this store index should be replaced before it expires. */
  isAging(revision: number): boolean {
    return revision < (this.#indexes.at(-KEPT_COMMITS / 2) ?? 0);
  }
}

function tokenOf(index: number, atMs: number): string {
  return `${index.toString(36)}/${atMs.toString(36)}/${SHOAL_VERSION}`;
}
