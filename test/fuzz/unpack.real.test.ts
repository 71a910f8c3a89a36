import test from 'ava';
import { sanitized } from '../support/c-programs.ts';
import { fuzzUnpack } from './unpack.ts';

for (const [kernel, define, firstSeed, count] of [
  ['current', '', 1, 200],
  ['old', 'FOR_OLD_KERNELS', 1_001, 50],
] as const) {
  test(`the unpacker extracts or rejects fuzzed archives and stays in its root, on ${kernel} kernels`, async (t) => {
    const { findings, extracted, refused } = fuzzUnpack(
      await sanitized('shoal-files', define),
      firstSeed,
      count,
    );
    t.deepEqual(findings, []);
    t.true(
      extracted > count / 10 && refused > count / 10,
      `${extracted} extracted, ${refused} refused`,
    );
  });
}
