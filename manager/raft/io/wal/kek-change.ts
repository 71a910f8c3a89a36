import { DiskFullError } from '../../node/ports.ts';
import { isDiskFull } from '../disk.ts';
import type { LogKeys } from '../log-keys.ts';

/** Number of `idle` calls between retries while the disk is full. */
const DISK_FULL_RETRY_IDLES = 10;

/**
 * Changes the key encryption key (KEK) of an open log, and retries if the disk is full. The previous KEK keeps working
 * until the new KEK is set a second time. The second call signals that the node's other secrets use the new KEK too.
 */
export class KekChange {
  readonly #keys: LogKeys;
  readonly #roll: () => void;
  #idles = 0;
  /** A KEK change that is waiting for disk space. */
  #due: { kek: Uint8Array | undefined } | undefined;
  /** The step of a data key rotation that is waiting for disk space: saving the key or starting a segment. */
  #rotation: 'key' | 'segment' | undefined;
  #isFormerOver = false;

  /** `roll` must start a new segment that is encrypted with the latest data key. */
  constructor(keys: LogKeys, roll: () => void) {
    this.#keys = keys;
    this.#roll = roll;
  }

  /**
   * Sets the key encryption key (KEK). Returns true if the existing log data was readable without an unlock key and
   * must be rewritten. If the disk is full, this method returns false and `idle` returns the result later.
   */
  set(kek: Uint8Array | undefined): boolean {
    const before = this.#keys.kek;
    this.#due = undefined;
    if (sameKey(before, kek)) {
      this.#dropFormer();
      return false;
    }
    this.#isFormerOver = false;
    try {
      this.#keys.setKek(kek);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#due = { kek };
      return false;
    }
    // The old KEK may be recoverable from the disk, so replace the data keys that it wrapped.
    return before === undefined && this.rotate();
  }

  /**
   * Switches to a new data key. The old key is deleted with the last file that uses it. Returns false if the rotation
   * has to wait for disk space.
   */
  rotate(): boolean {
    this.#rotation = 'key';
    return this.#advance();
  }

  /** Retries a change that is waiting for disk space. The result has the same meaning as for `set`. */
  idle(): boolean {
    this.#idles++;
    if (this.#idles % DISK_FULL_RETRY_IDLES !== 0) return false;
    if (this.#due !== undefined) return this.set(this.#due.kek);
    if (this.#rotation !== undefined) return this.#advance();
    if (this.#isFormerOver) this.#dropFormer();
    return false;
  }

  #advance(): boolean {
    try {
      if (this.#rotation === 'key') this.#keys.rotate();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return false;
    }
    this.#rotation = 'segment';
    try {
      this.#roll();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      return false;
    }
    this.#rotation = undefined;
    return true;
  }

  #dropFormer(): void {
    this.#isFormerOver = true;
    try {
      this.#keys.dropFormer();
    } catch (error) {
      // On a full disk, this is retried by `idle` or at the next start.
      if (!isDiskFull(error)) throw error;
      return;
    }
    this.#isFormerOver = false;
  }
}

function sameKey(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
