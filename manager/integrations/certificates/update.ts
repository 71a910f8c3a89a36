import { retryConflicts } from '../../../shared/async/retry-conflicts.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { updateAction } from '../../store/tables.ts';
import type { Tables } from '../../store/types.ts';

const MAX_TRIES = 10;

/**
 * Applies `change` to the current version of an object, again after a conflict. Writes nothing if the object is gone, or
 * if `change` returns its argument.
 */
export async function updateStored<K extends 'certificate' | 'issuer'>(
  { store, writer }: Pick<LeaderDeps, 'store' | 'writer'>,
  [table, id]: readonly [K, string],
  change: (stored: Tables[K]) => Tables[K],
  signal: AbortSignal,
): Promise<void> {
  await retryConflicts(
    async () => {
      signal.throwIfAborted();
      const stored = store.get(table, id);
      if (stored === undefined) return;
      const changed = change(stored);
      if (changed === stored) return;
      await writer.write([updateAction(table, changed)], signal);
    },
    { attempts: MAX_TRIES },
  );
}
