import test from 'ava';
import { runRecorder } from '../../../../manager/operations/local-volumes/recorder.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

test('a service that scales down to one replica gets the record of its remaining slot only', async (t) => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const service = serviceFixture({ spec: { task: { container: { image: 'db', mounts } } } });
  const tasks = [1, 2].map((slot) =>
    taskOf(service, {
      slot,
      nodeId: `n${slot}`,
      desiredState: TaskState.RUNNING,
      status: { state: TaskState.RUNNING },
    }),
  );
  const node = tasks.map(({ nodeId }) => nodeFixture({ id: nodeId }));
  const fixture = await storeFixture({ node, service: [service], task: tasks });
  const { store, writer } = fixture;
  const stop = new AbortController();
  const ended = runRecorder({ ...fixture, log: silentLog }, stop.signal);
  const records = () => [...store.all('location')].map(({ nodeId, left }) => [nodeId, left]);
  await fixture.clock.advance(1_000);
  t.deepEqual(records(), []);

  const surplus = store.get('task', tasks[1]?.id ?? '') as Task;
  await writer.write([updateAction('task', { ...surplus, desiredState: TaskState.REMOVE })]);
  await fixture.clock.advance(1_000);
  t.deepEqual(records(), [['n1', []]]);
  stop.abort();
  await ended;
});
