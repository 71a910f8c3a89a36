import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';

type Listener = Readonly<{ close(): Promise<void> }>;

/** The setting of `shoal swarm update --token-api`, as it applies to this node. */
export type TokenApiSetting = Readonly<{
  servesTokenApi: boolean;
  /** Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
}>;

/** Keeps a listener open while the setting is on. A failure is logged, and retried at the next change of the node. */
export function followTokenApi(
  setting: TokenApiSetting,
  open: () => Promise<Listener>,
  log: Log,
): Listener {
  let listener: Listener | undefined;
  let isClosed = false;
  let pending = Promise.resolve();
  const apply = async () => {
    if (setting.servesTokenApi && !isClosed) {
      listener ??= await open();
      return;
    }
    const stale = listener;
    listener = undefined;
    await stale?.close();
  };
  const reconcile = () => {
    pending = pending
      .then(apply)
      .catch((error: unknown) =>
        log.error('failed to open or close the port of the token API', { error: messageOf(error) }),
      );
  };
  const unsubscribe = setting.onChange(reconcile);
  reconcile();
  return {
    close: () => {
      isClosed = true;
      unsubscribe();
      reconcile();
      return pending;
    },
  };
}
