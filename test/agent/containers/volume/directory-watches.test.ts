import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { DirectoryWatches } from '../../../../agent/containers/volume/io/directory-watches.ts';

test('a burst that can have filled the queue of the kernel is reported as an overflow', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-watches-'));
  const overflow = Promise.withResolvers<void>();
  const paths = new Set<string>();
  const watches = new DirectoryWatches({ maxWatches: 1, maxQueuedEvents: 20 }, overflow.resolve);
  const tree = watches.tree((path) => paths.add(path));
  // A watch does not keep the process alive.
  const alive = setInterval(() => undefined, 1_000);
  t.teardown(() => {
    clearInterval(alive);
    tree.clear();
    rmSync(directory, { recursive: true });
  });
  tree.add('a', directory);
  t.throws(() => tree.add('b', directory), { message: /more than 1 directories/ });
  for (let n = 0; n < 20; n++) writeFileSync(join(directory, String(n)), '');
  await overflow.promise;
  t.true(paths.has('a/0'));
});
