import test from 'ava';
import { withCachedContexts } from '../../../../agent/api/buildkit/cached-contexts.ts';
import type { CacheRecord, PruneRequest } from '../../../../agent/builder/types.ts';
import { FakeBuilder } from '../../../support/fake-builder.ts';

const record = (id: string, lastUsedMs: number): CacheRecord => ({
  id,
  parents: [],
  kind: 'source.local',
  description: '',
  isInUse: false,
  isShared: false,
  sizeBytes: 1,
  createdMs: 0,
  lastUsedMs,
  useCount: 1,
});

test('cached client contexts are listed and pruned with the build cache', async (t) => {
  const cache = new FakeBuilder();
  cache.cache = [{ ...record('step', 1), kind: 'regular' }];
  const removed: string[] = [];
  const builder = withCachedContexts(cache, {
    usage: async () => [record('old', 1), record('new', 9)],
    remove: async (ids) => void removed.push(...ids),
    diskFreeBytes: async () => 0,
  });
  const ids = (records: readonly CacheRecord[]) => records.map(({ id }) => id);
  t.deepEqual(ids(await builder.usage()), ['step', 'old', 'new']);
  t.deepEqual(ids(await builder.prune({ all: false, unusedSinceMs: 5, filters: {} })), [
    'step',
    'old',
  ]);
  t.deepEqual(removed, ['old']);
});

test('a space limit removes only the oldest contexts that exceed it', async (t) => {
  const builder = withCachedContexts(new FakeBuilder(), {
    usage: async () => [record('new', 9), record('old', 1)],
    remove: async () => undefined,
    diskFreeBytes: async () => 10,
  });
  const pruned = async (limits: Partial<PruneRequest>) =>
    (await builder.prune({ all: true, filters: {}, ...limits })).map(({ id }) => id);
  t.deepEqual(await pruned({ mostBytes: 2 }), []);
  t.deepEqual(await pruned({ mostBytes: 1 }), ['old']);
  t.deepEqual(await pruned({ freeBytes: 11 }), ['old']);
  t.deepEqual(await pruned({}), ['old', 'new']);
});
