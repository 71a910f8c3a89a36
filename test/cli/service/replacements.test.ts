import test from 'ava';
import { type DatedTask, stoppedSlots } from '../../../cli/service/replacements.ts';

/** Each entry is the node and the state of a task in one slot, oldest first. */
const history = (...entries: string[]) =>
  entries.map((entry, index) => {
    const [NodeID, State] = entry.split(':');
    const CreatedAt = new Date(index * 1_000).toISOString();
    return { ServiceID: 's', Slot: 1, NodeID, Status: { State }, CreatedAt } as DatedTask;
  });

for (const [entries, isStopped] of [
  [['h2:shutdown', 'h1:starting'], true],
  [['h2:shutdown', 'h1:rejected', ':shutdown', ':pending'], true],
  [['h2:shutdown', 'h1:running'], false],
  [['h2:shutdown', 'h1:shutdown', 'h1:starting'], false],
  [['h2:failed', 'h1:starting'], false],
] as const) {
  test(`stoppedSlots() ${isStopped ? 'includes' : 'omits'} a slot with ${entries.join(', ')}`, (t) => {
    t.is(stoppedSlots('h2', history(...entries)).has('s.1'), isStopped);
  });
}
