import test from 'ava';
import { checkHostPool, DEFAULT_HOST_POOL } from '../../../../shared/model/cluster/host-pool.ts';

const SECOND = 1_000_000_000;

for (const [change, wrong] of [
  [{}, undefined],
  [{ max: 5, min: 5 }, undefined],
  [{ max: 201 }, /^host pool: max is 201: use a number from 0 to 200$/],
  [{ max: -1 }, /max is -1/],
  [{ min: 1 }, /^host pool: min \(1\) is greater than max \(0\)$/],
  [{ maxAdding: 0 }, /adding is 0: use a number from 1 to 200/],
  [{ joinWithinNs: 0 }, /join-within is not valid: use a duration from 1s to 24h/],
  [{ idleNs: 86_401 * SECOND }, /idle is not valid: use a duration from 0s to 24h/],
  [{ pendingNs: -1 }, /pending is not valid/],
] as const) {
  test(`checkHostPool(): ${JSON.stringify(change)}`, (t) => {
    const check = () => checkHostPool({ ...DEFAULT_HOST_POOL, ...change });
    if (wrong === undefined) t.notThrows(check);
    else t.throws(check, { message: wrong });
  });
}
