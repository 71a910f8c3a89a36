// A short run of the API fuzzer. `npm run fuzz:api` is the long one.
import test from 'ava';
import { ALL_ROUTES, fuzzApi } from '../fuzz/api.ts';
import { SealedHost } from '../fuzz/sealed-host.ts';

const host = new SealedHost('e2e-fuzz');

test.before(() => host.up());
test.after.always(() => host.down());

test('no route fails, crashes or stalls on a mutated request', async (t) => {
  const { findings, statuses } = await fuzzApi(host, 0, ALL_ROUTES.length);
  t.deepEqual(findings, []);
  t.true((statuses[200] ?? 0) > 20 && (statuses[400] ?? 0) > 10, JSON.stringify(statuses));
});
