import type { Clock } from '../../../shared/clock.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import type { WatchableStore } from '../../store/types.ts';
import type { Members } from './members.ts';

/** Retry interval, the same as in Swarm's role manager. */
const RETRY_MS = 5_000;

/** Runs the leader loop that reconciles Raft membership with the nodes' roles. */
export async function runMembers(
  deps: Readonly<{ members: Members; store: WatchableStore; clock: Clock }>,
  signal: AbortSignal,
): Promise<void> {
  const { members, store, clock } = deps;
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    const isRoleChange = changes.some(
      (change) =>
        change.table === 'node' &&
        (change.action === 'remove' || change.object.spec?.role !== change.previous?.spec?.role),
    );
    if (isRoleChange) wakeup.notify();
  });
  members.forget();
  try {
    while (!signal.aborted) {
      await members.sweep(signal);
      const timer = clock.after(RETRY_MS, () => wakeup.notify());
      await wakeup.wait(signal);
      timer.cancel();
    }
  } finally {
    unsubscribe();
  }
}
