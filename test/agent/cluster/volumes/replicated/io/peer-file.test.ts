import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { PeerFile } from '../../../../../../agent/cluster/volumes/replicated/io/peer-file.ts';

test('the last peer survives a restart, and a damaged file matches no node', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-peer-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const path = join(directory, 'replicated', 'volume.json');
  const file = new PeerFile(path);
  t.is(await file.read(), undefined);
  await file.write({ nodeId: 'b', epoch: 7 });
  for (const each of [file, new PeerFile(path)]) {
    t.deepEqual(await each.read(), { nodeId: 'b', epoch: 7 });
  }
  await writeFile(path, '{');
  t.deepEqual(await new PeerFile(path).read(), { nodeId: '(unknown)', epoch: 0 });
  await file.remove();
  for (const each of [file, new PeerFile(path)]) t.is(await each.read(), undefined);
});
