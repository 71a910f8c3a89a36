import test from 'ava';
import { DriverSecrets, type FetchSecret } from '../../../../agent/cluster/task/driver-secrets.ts';
import { taskFixture } from '../../../support/objects.ts';

function setUp(fetch: FetchSecret) {
  const secrets = new DriverSecrets(fetch);
  const get = async (id: string, fields = {}, signal = new AbortController().signal) =>
    String(await secrets.get(taskFixture({ id, serviceId: 'web', ...fields }), 'key', signal));
  return { secrets, get };
}

test('tasks of the same service version share a secret value while one of them exists', async (t) => {
  const { secrets, get } = setUp(async ({ taskId }) => ({
    value: Buffer.from(taskId),
    doNotReuse: false,
  }));
  t.deepEqual(
    await Promise.all([
      get('a'),
      get('b'),
      get('c', { serviceId: 'db' }),
      get('d', { specVersion: 99 }),
    ]),
    ['a', 'a', 'c', 'd'],
  );
  secrets.release('a');
  t.is(await get('e'), 'a');
  for (const id of ['b', 'e']) secrets.release(id);
  t.is(await get('f'), 'f');
});

test('neither a value with DoNotReuse nor a failure is shared', async (t) => {
  const { get } = setUp(async ({ taskId }) => {
    if (taskId === 'a') throw new Error('no');
    return { value: Buffer.from(taskId), doNotReuse: true };
  });
  t.deepEqual(await Promise.all([get('a').catch(String), get('b'), get('c')]), [
    'Error: no',
    'b',
    'c',
  ]);
  t.is(await get('d'), 'd');
});

test("a stopped task does not wait for another task's secret request", async (t) => {
  const { get } = setUp(() => new Promise(() => undefined));
  void get('a');
  await t.throwsAsync(get('b', {}, AbortSignal.abort(new Error('stopped'))), {
    message: 'stopped',
  });
});
