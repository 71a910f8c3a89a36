import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { UnlockKey } from '../../../shared/gen/shoal/v1/control.ts';
import type { Log } from '../../../shared/log.ts';

export type UnlockKeyDeps = Readonly<{
  /**
   * Yields the cluster's current unlock key and every later one. Returns undefined while this host is not a manager.
   */
  follow(signal: AbortSignal): AsyncIterable<UnlockKey> | undefined;
  /**
   * Encrypts this node's TLS key with `key`, or decrypts it if `key` is undefined. Does nothing if the key is
   * unchanged.
   */
  setUnlockKey(key: Uint8Array | undefined): Promise<void>;
  clock: Clock;
  log: Log;
}>;

const RETRY_MS = 1_000;

/**
 * Keeps a manager's TLS key locked with the cluster's unlock key until `signal` aborts. A worker's key is never locked.
 */
export async function followUnlockKey(deps: UnlockKeyDeps, signal: AbortSignal): Promise<void> {
  const { follow, setUnlockKey, clock, log } = deps;
  while (!signal.aborted) {
    try {
      const keys = follow(signal);
      if (keys === undefined) await setUnlockKey(undefined);
      else for await (const { key } of keys) await setUnlockKey(key.length > 0 ? key : undefined);
    } catch (error) {
      if (!signal.aborted)
        log.debug("failed to watch for changes to the cluster's unlock key", {
          error: messageOf(error),
        });
    }
    await sleepOrAbort(clock, RETRY_MS, signal);
  }
}
