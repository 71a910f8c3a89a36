import test from 'ava';
import { pruneTargetBytes } from '../../../../agent/builder/solver/cache-table.ts';
import type { PruneRequest } from '../../../../agent/builder/types.ts';

test('pruneTargetBytes() combines the reserved, maximum and free space', (t) => {
  const target = (limits: Partial<PruneRequest>) =>
    pruneTargetBytes(
      { all: false, filters: {}, ...limits },
      { cacheBytes: 100, diskFreeBytes: 50 },
    );
  t.is(target({}), -1);
  t.is(target({ keepBytes: 10 }), 10);
  t.is(target({ mostBytes: 60, keepBytes: 10 }), 60);
  t.is(target({ freeBytes: 50 }), 100);
  t.is(target({ freeBytes: 80, mostBytes: 90 }), 70);
  t.is(target({ freeBytes: 900, keepBytes: 10 }), 10);
});
