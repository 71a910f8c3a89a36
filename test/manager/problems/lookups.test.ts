import test from 'ava';
import { nameNotFound } from '../../../manager/problems/lookups.ts';
import { TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { storeFixture } from '../../support/store.ts';

function member(key: string, target: string, stack = 'shop') {
  const task = { networks: [{ target, aliases: [key] }] };
  const spec = { name: `${stack}_${key}`, labels: { [STACK_LABEL]: stack }, task };
  return serviceFixture({ id: key, spec });
}

async function causeOf(name: string, versionsSince = 0) {
  const worker = member('worker', 'back');
  const task = taskOf(worker, { nodeId: 'h1', desiredState: TaskState.RUNNING });
  const lookup = { serviceId: 'worker', specVersion: task.specVersion - versionsSince, name };
  const { store } = await storeFixture({
    node: [nodeFixture({ id: 'h1', description: { failedLookups: [lookup] } })],
    service: [worker, member('cache', 'back'), member('web', 'front'), member('db', 'back', 'hr')],
  });
  return nameNotFound(store, worker, [task]).cause;
}

test('nameNotFound() lists the names of the own stack, or the service that shares no network', async (t) => {
  t.is(
    await causeOf('redis'),
    'its tasks keep looking up "redis", which no service on their networks has. The stack has cache, worker',
  );
  t.regex((await causeOf('web')) ?? '', /share no network on which shop_web has that name$/);
});

test('nameNotFound() ignores a name that exists by now, and the lookups of replaced tasks', async (t) => {
  t.is(await causeOf('cache'), undefined);
  t.is(await causeOf('redis', 1), undefined);
});
