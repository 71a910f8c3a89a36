import test from 'ava';
import { taskJson } from '../../../../agent/api/engine/json/task.ts';
import { TaskTexts } from '../../../../agent/api/engine/task-texts.ts';
import { type Network, StoreObject, type Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { networkFixture, taskFixture } from '../../../support/objects.ts';

test('a cached task is rendered again only if it or its network changes', async (t) => {
  const texts = new TaskTexts();
  /** Lists the task in each of two parts, and returns how often it was decoded and its network was looked up. */
  const list = async (task: Task, network: Network | undefined) => {
    const counts = { decodes: 0, lookups: 0 };
    const render = texts.renderer(async () => {
      counts.lookups += 1;
      return () => network;
    });
    const entry = StoreObject.encode({ kind: { $case: 'task', value: task } }).finish();
    const decode = () => {
      counts.decodes += 1;
      return task;
    };
    const part = { entries: [Buffer.from(entry)], serviceStatus: [], decode };
    const expected = JSON.stringify(taskJson(task, () => network));
    t.deepEqual([`${await render(part)}`, `${await render(part)}`], [expected, expected]);
    return counts;
  };
  const network = networkFixture({ meta: { version: 1 } });
  const task = taskFixture({ meta: { version: 2 }, networks: [{ networkId: network.id }] });
  const grown = networkFixture({
    ...network,
    meta: { version: 3 },
    ipam: [{ subnet: '10.0.0.0/8' }],
  });
  t.deepEqual(await list(task, network), { decodes: 2, lookups: 1 });
  t.deepEqual(await list(task, network), { decodes: 1, lookups: 1 });
  t.like(await list(task, grown), { decodes: 2 });
  t.like(await list(task, undefined), { decodes: 2, lookups: 1 });
  t.like(await list(taskFixture({ ...task, meta: { version: 4 } }), undefined), { decodes: 2 });
});
