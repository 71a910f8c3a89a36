import type { Clock } from '../../shared/clock.ts';
import { Bell } from '../model/bell.ts';
import type { WatchableStore } from '../store/types.ts';
import type { Members } from './members.ts';

/** Retry interval, the same as in Swarm's role manager. */
const RETRY_MS = 5_000;

/** Runs the leader loop that reconciles Raft membership with the nodes' roles. */
export async function runMembers(
  deps: Readonly<{ members: Members; store: WatchableStore; clock: Clock }>,
  signal: AbortSignal,
): Promise<void> {
  const { members, store, clock } = deps;
  const bell = new Bell();
  const unsubscribe = store.onCommit(({ changes }) => {
    const isRoleChange = changes.some(
      (change) =>
        change.table === 'node' &&
        (change.action === 'remove' || change.object.spec?.role !== change.previous?.spec?.role),
    );
    if (isRoleChange) bell.ring();
  });
  members.forget();
  try {
    while (!signal.aborted) {
      await members.sweep(signal);
      const timer = clock.after(RETRY_MS, () => bell.ring());
      await bell.heard(signal);
      timer.cancel();
    }
  } finally {
    unsubscribe();
  }
}
