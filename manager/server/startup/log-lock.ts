import { sleep } from '../../../shared/clock.ts';
import { type ClusterVersionsDeps, clusterVersions } from './cluster-versions.ts';

type Key = Uint8Array | undefined;

export type LogLockPorts = Readonly<{
  /** Reports whether the Raft log on disk can be opened with `key`, or without a key if it is undefined. */
  logOpens(key: Key): boolean;
  /**
   * Requests a new unlock key for the Raft log. The change is asynchronous, so poll `logOpens` for its completion. The
   * previous key stays valid until the new key is set a second time.
   */
  setKek(key: Key): void;
  /** Encrypts the manager's other files for `key`. It is called with the first key and before each change. */
  beforeChange(key: Key): Promise<void>;
  /** Reports whether the TLS key on disk is encrypted with `key`. */
  isTlsLockedBy(key: Uint8Array): Promise<boolean>;
}>;

const POLL_MS = 100;

/**
 * Applies autolock changes in a crash-safe order. The cluster's unlock key encrypts both the Raft log, which this
 * process writes, and the TLS key, which the agent writes. At every point, a key that opens the TLS key must also open
 * the log:
 *
 * - To enable autolock, the TLS key is encrypted before the log.
 * - To disable it, the log is decrypted before the TLS key.
 * - To rotate the key, the log is updated first and accepts both keys until the TLS key has been re-encrypted.
 *
 * If the agent is not running, the next step waits until it returns.
 */
export class LogLock {
  readonly #deps: ClusterVersionsDeps;
  readonly #ports: LogLockPorts;
  /** The unlock key with which the agent should currently encrypt the TLS key. */
  #tlsKey: Key;
  #changed = Promise.withResolvers<void>();

  /** `key` is the unlock key that opened the TLS key and the log when this process started. */
  constructor(deps: ClusterVersionsDeps, ports: LogLockPorts, key: Key) {
    this.#deps = deps;
    this.#ports = ports;
    this.#tlsKey = key;
  }

  /** Applies changes of the cluster's unlock key until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    let previous: Uint8Array | undefined;
    try {
      for await (const { unlockKey } of clusterVersions(this.#deps, signal)) {
        const key = unlockKey.length > 0 ? new Uint8Array(unlockKey) : undefined;
        if (previous === undefined || !isSame(previous, unlockKey))
          await this.#ports.beforeChange(key);
        previous = unlockKey;
        if (key === undefined) await this.#open(signal);
        else if (this.#ports.logOpens(undefined)) await this.#lock(key, signal);
        else await this.#replace(key, signal);
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Yields the unlock key with which the agent should encrypt the TLS key, initially and after each change. */
  async *tlsKeys(signal: AbortSignal): AsyncGenerator<Key, void, void> {
    const aborted = new Promise<void>((resolve) => {
      signal.addEventListener('abort', () => resolve(), { once: true });
    });
    while (!signal.aborted) {
      const changed = this.#changed.promise;
      yield this.#tlsKey;
      await Promise.race([changed, aborted]);
    }
  }

  async #open(signal: AbortSignal): Promise<void> {
    const { logOpens, setKek } = this.#ports;
    setKek(undefined);
    await this.#until(() => logOpens(undefined), signal);
    this.#report(undefined);
  }

  async #lock(key: Uint8Array, signal: AbortSignal): Promise<void> {
    const { isTlsLockedBy, logOpens, setKek } = this.#ports;
    this.#report(key);
    await this.#until(() => this.#isOver(key) || isTlsLockedBy(key), signal);
    if (this.#isOver(key)) return;
    setKek(key);
    await this.#until(() => logOpens(key) && !logOpens(undefined), signal);
  }

  async #replace(key: Uint8Array, signal: AbortSignal): Promise<void> {
    const { isTlsLockedBy, logOpens, setKek } = this.#ports;
    const before = this.#tlsKey;
    // The log accepts at most two keys, so wait for the previous rotation to finish.
    if (before !== undefined && !isSame(before, key)) {
      await this.#until(() => this.#isOver(key) || isTlsLockedBy(before), signal);
      if (this.#isOver(key)) return;
    }
    setKek(key);
    await this.#until(() => logOpens(key), signal);
    this.#report(key);
    await this.#until(() => this.#isOver(key) || isTlsLockedBy(key), signal);
    if (!this.#isOver(key)) setKek(key);
  }

  #report(key: Key): void {
    this.#tlsKey = key;
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  /** Reports whether the cluster's unlock key is no longer `key`. */
  #isOver(key: Uint8Array): boolean {
    const now = this.#deps.store.cluster()?.unlockKey;
    return now !== undefined && !isSame(now, key);
  }

  async #until(isDone: () => boolean | Promise<boolean>, signal: AbortSignal): Promise<void> {
    while (!(await isDone())) await sleep(this.#deps.clock, POLL_MS, signal);
  }
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
