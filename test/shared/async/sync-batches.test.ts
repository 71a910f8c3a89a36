import test from 'ava';
import { SyncBatches } from '../../../shared/async/sync-batches.ts';

function manualSyncs() {
  const started: PromiseWithResolvers<void>[] = [];
  const sync = () => {
    const one = Promise.withResolvers<void>();
    started.push(one);
    return one.promise;
  };
  return { started, sync };
}

test('callers that arrive during a sync share the next sync, not the running one', async (t) => {
  const { started, sync } = manualSyncs();
  const batches = new SyncBatches();
  const first = batches.run('a', sync);
  let done = 0;
  const later = [1, 2, 3].map(() => batches.run('a', sync).then(() => done++));
  started[0]?.resolve();
  await first;
  await new Promise(setImmediate);
  t.deepEqual([started.length, done], [2, 0]);
  started[1]?.resolve();
  await Promise.all(later);
  t.is(started.length, 2);
});

test('a failed sync fails its own callers only', async (t) => {
  const { started, sync } = manualSyncs();
  const batches = new SyncBatches();
  const [first, second] = [batches.run('a', sync), batches.run('a', sync)];
  started[0]?.reject(new Error('EIO'));
  await t.throwsAsync(first, { message: 'EIO' });
  await new Promise(setImmediate);
  started[1]?.resolve();
  await t.notThrowsAsync(second);
});
