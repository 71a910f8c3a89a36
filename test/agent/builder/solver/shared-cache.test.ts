import test from 'ava';
import { importKey } from '../../../../agent/builder/solver/imported-steps.ts';
import { cacheConfig, sharedSteps } from '../../../../agent/builder/solver/shared-cache.ts';
import { chainIds } from '../../../../agent/image/io/digest.ts';

const layer = (digest: string) => ({ mediaType: 'layer', digest, size: 3 });

test('shared cache steps are keyed by their inputs and their parent layer', async (t) => {
  const steps = [
    { below: '', inputs: 'copy', diffId: 'd1', createdMs: 5 },
    { below: 'd1', inputs: 'run', diffId: 'd2', createdMs: 6 },
  ];
  const layers = [layer('l1'), layer('l2')];
  const fetched: unknown[] = [];
  const found = new Map(
    sharedSteps({ layers }, cacheConfig(steps), (work) => async () => fetched.push(work) > 0),
  );
  t.deepEqual([...found.keys()], [importKey('scratch', 'copy'), importKey('d1', 'run')]);
  const run = found.get(importKey('d1', 'run'));
  const [, chainId = ''] = chainIds(['d1', 'd2']);
  t.like(run, {
    chainId,
    createdMs: 6,
    layer: { diffId: 'd2', digest: 'l2', sizeBytes: 3, mediaType: 'layer' },
  });
  t.true(await run?.fetch?.('lease', new AbortController().signal));
  t.deepEqual(fetched, [{ name: chainId, parent: 'd1', layer: layers[1], diffId: 'd2' }]);
});

test('malformed steps in a cache configuration are ignored, and invalid JSON is rejected', (t) => {
  const read = (text: string) => sharedSteps({ layers: [] }, Buffer.from(text), () => undefined);
  t.deepEqual(read('{"steps": [{"inputs": 1}, null]}'), []);
  t.deepEqual(read('{}'), []);
  t.throws(() => read('steps'), { message: /is not valid JSON/ });
});
