import test from 'ava';
import { ControlAccess } from '../../../../../agent/api/engine/control-access.ts';
import { taskJson } from '../../../../../agent/api/engine/json/task.ts';
import { TaskTexts } from '../../../../../agent/api/engine/lists/task-texts.ts';
import type { ControlClient, Membership } from '../../../../../agent/api/engine/types.ts';
import {
  type Network,
  StoreObject,
  type Task,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { networkFixture, taskFixture } from '../../../../support/objects.ts';
import { partialFake } from '../../../../support/partial-fake.ts';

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

test('a network is listed again when a task has an address in a subnet that the cached copy lacks', async (t) => {
  const subnets = ['10.0.0.0/24', '10.0.4.0/22'].map((subnet) => ({ subnet }));
  const before = networkFixture({ meta: { version: 1 }, ipam: subnets.slice(0, 1) });
  const after = networkFixture({ ...before, meta: { version: 2 }, ipam: subnets });
  const versions = [before, after];
  const client = partialFake<ControlClient>({
    list: (async () => ({ objects: versions.splice(0, 1) })) as unknown as ControlClient['list'],
  });
  const status = { localState: 'active', isManager: true } as ReturnType<Membership['localStatus']>;
  const access = new ControlAccess(partialFake({ localStatus: () => status }), () => client);
  const render = new TaskTexts().renderer((ids, attachments) =>
    access.networks(ids, attachments, partialFake({})),
  );
  for (const [address, network] of [
    ['10.0.0.2/24', before],
    ['10.0.0.3/24', before],
    ['10.0.5.1/22', after],
    ['10.0.0.4/24', after],
  ] as const) {
    const task = taskFixture({ networks: [{ networkId: before.id, addresses: [address] }] });
    const entry = StoreObject.encode({ kind: { $case: 'task', value: task } }).finish();
    const text = await render({
      entries: [Buffer.from(entry)],
      serviceStatus: [],
      decode: () => task,
    });
    t.is(`${text}`, JSON.stringify(taskJson(task, () => network)), address);
  }
});
