import test from 'ava';
import { secretData } from '../../../../manager/model/secret-data.ts';
import {
  driverSecret,
  type PluginCall,
} from '../../../../manager/nodes/dispatcher/driver-secret.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { Secret, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { taskFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

const store = new Store();
const labels = { 'shoal.version-of': 'password' };
const task = (id: string, desiredState: TaskState) =>
  taskFixture({
    id,
    nodeId: 'n1',
    serviceName: 'web',
    slot: 2,
    desiredState,
    status: { state: TaskState.PREPARING },
    spec: { container: { image: 'web:1', secrets: [{ secretId: 'mine' }] } },
  });
applyDirect(store, [
  ...['mine', 'other'].map((id) =>
    createAction(
      'secret',
      Secret.fromPartial({ id, spec: { name: id, labels, driver: { name: 'vault' } } }),
    ),
  ),
  createAction('task', task('t1', TaskState.RUNNING)),
  createAction('task', task('old', TaskState.SHUTDOWN)),
]);
const ask = (call: PluginCall, nodeId = 'n1', taskId = 't1', secretId = 'mine') =>
  driverSecret(store, call, nodeId, { taskId, secretId });
const Implements = ['secretprovider'];

test("the plugin receives the requester's details and the original name of the secret", async (t) => {
  const { value, doNotReuse } = await ask(async (_name, _method, body) => ({
    Implements,
    Value: btoa(JSON.stringify(body)),
    DoNotReuse: true,
  }));
  t.true(doNotReuse);
  t.like(JSON.parse(String(value)), {
    SecretName: 'password',
    SecretLabels: labels,
    ServiceName: 'web',
    TaskName: 'web.2.t1',
    TaskImage: 'web:1',
    NodeID: 'n1',
  });
});

test('only a node can fetch a secret value, and only for a task that should run on it', async (t) => {
  const never: PluginCall = () => t.fail('the plugin was asked');
  for (const who of [['n2'], ['n1', 'old'], ['n1', 'none'], ['n1', 't1', 'other']]) {
    await t.throwsAsync(ask(never, ...who), { code: 'permission-denied' });
  }
  t.throws(() => secretData(store, 'mine'), { message: /provides secrets only to tasks/ });
});

test('an invalid plugin response is a permanent error, and a missing plugin is retryable', async (t) => {
  for (const [answer, message] of [
    [{ Implements: ['VolumeDriver'] }, /not a secret provider/],
    [{ Implements }, /returned 0 bytes/],
    [{ Implements, Value: 'plain text' }, /not base64$/],
    [{ Implements, Value: btoa('x'.repeat(512_000)) }, /returned 512000 bytes/],
  ] as const) {
    await t.throwsAsync(
      ask(async () => answer),
      { code: 'failed-precondition', message },
    );
  }
  await t.throwsAsync(
    ask(() => Promise.reject(new ShoalError('not-found', 'none'))),
    { code: 'unavailable' },
  );
});
