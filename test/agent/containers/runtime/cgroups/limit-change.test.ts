import test from 'ava';
import { liftedLimits } from '../../../../../agent/containers/runtime/cgroups/limit-change.ts';

const BEFORE = {
  memory: { limit: 5, swap: 10, reservation: 3 },
  cpu: { quota: 1, period: 2, shares: 7 },
  pids: { limit: 3 },
};
const lifted = (after: Partial<typeof BEFORE>, version: 1 | 2) =>
  liftedLimits(BEFORE, after, version).map(
    ({ controller, file, value }) => `${controller}/${file} ${value}`,
  );

test('removed limits are lifted, with the swap limit before the memory limit', (t) => {
  t.deepEqual(lifted({}, 1), [
    'memory/memory.memsw.limit_in_bytes -1',
    'memory/memory.limit_in_bytes -1',
    'memory/memory.soft_limit_in_bytes -1',
    'cpu/cpu.cfs_quota_us -1',
    'cpu/cpu.shares 1024',
    'pids/pids.max max',
  ]);
  t.deepEqual(lifted({}, 2), [
    'memory/memory.swap.max max',
    'memory/memory.max max',
    'memory/memory.low 0',
    'cpu/cpu.max max',
    'cpu/cpu.weight 100',
    'pids/pids.max max',
  ]);
});

test('a limit that is kept or changed is not lifted', (t) => {
  t.deepEqual(lifted(BEFORE, 1), []);
  t.deepEqual(liftedLimits({}, BEFORE, 1), []);
  t.deepEqual(lifted({ ...BEFORE, pids: { limit: 9 } }, 2), []);
});
