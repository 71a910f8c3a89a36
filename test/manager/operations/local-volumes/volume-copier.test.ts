import { Readable } from 'node:stream';
import test from 'ava';
import { openVolumeCopier } from '../../../../manager/operations/local-volumes/io/volume-copier.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

test('a copy whose connection breaks names the node', async (t) => {
  const node = nodeFixture({ id: 'a', description: { hostname: 'h2' } });
  const { store } = await storeFixture({ node: [node] });
  const reset = Object.assign(new Error('aborted'), { code: 'ECONNRESET' });
  const chunks: Readable = new Readable({ read: () => chunks.destroy(reset) });
  const copier = openVolumeCopier({ store, getFromNode: async () => ({ status: 200, chunks }) });
  const pass = { volume: 'data', fromNodeId: 'a', toNodeId: 'b', copyId: 'c', isFinal: false };
  await t.throwsAsync(
    copier.copy(pass, () => undefined, new AbortController().signal),
    { message: 'the connection to h2 was lost' },
  );
});
