import test from 'ava';
import type { Finding } from '../../../../shared/project/plan/findings.ts';
import { skippedInputsOf } from '../../../../shared/project/resolve/skipped-inputs.ts';

const services = ['shop_web'];
const CONFLICT: Finding<'bind-conflict'> = {
  code: 'bind-conflict',
  services,
  files: ['./src/a.js', './src/b.js'],
  nodes: ['h1'],
  cause: 'file',
};

test('a kept file or bind is held, a bind on a silent node is unchecked, and an overwritten file is not skipped', (t) => {
  const skipped = skippedInputsOf({ images: new Map() }, new Set(), [
    { ...CONFLICT, choice: 'keep' },
    { ...CONFLICT, choice: 'overwrite' },
    {
      code: 'unchecked',
      check: 'bind-conflicts',
      service: 'shop_web',
      source: './src',
      reason: 'h2 is down',
    },
    { code: 'bind-unshipped', services, source: './data', reason: 'it is too large', isKept: true },
    {
      code: 'bind-unshipped',
      services,
      source: './logs',
      reason: 'it is too large',
      isKept: false,
    },
  ]);
  t.deepEqual(
    skipped.map(({ name, result, reason }) => `${name}: ${result}, ${reason}`),
    [
      "./src/a.js and 1 more: held, the tasks' version on h1 is kept",
      './src: unchecked, h2 is down',
      './data: held, the deployed version is kept: it is too large',
    ],
  );
});
