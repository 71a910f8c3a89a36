// Checks that the leader's loops do not leak memory. On each simulated day, a service is created, fails, is updated and
// is removed, and one node is replaced by a new one. Once the store's history is full, the test counts the ids in the
// process's heap. Ids of removed objects must not remain anywhere.

import { text } from 'node:stream/consumers';
import { getHeapSnapshot } from 'node:v8';
import test from 'ava';
import { createAction, removeAction } from '../../manager/store/tables.ts';
import { NodeState, type ServiceSpec, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { SimulatedCluster } from '../support/leader.ts';
import { nodeFixture, serviceFixture, taskSpecFixture } from '../support/objects.ts';

const FIRST_DAYS = 15;
const DAYS = 45;

async function idsInMemory(): Promise<number> {
  const { strings }: { strings: string[] } = JSON.parse(await text(getHeapSnapshot()));
  return strings.filter((each) => /(^|\W)[0-9a-z]{25}(\W|$)/.test(each)).length;
}

test('the memory use of a leader does not grow from day to day', async (t) => {
  // The history also keeps this many changes other than to tasks, and these must fill it within the first days.
  const cluster = await SimulatedCluster.start({ historyChanges: 60 });
  const { writer, consensus, store } = cluster.fixture;
  const mode: ServiceSpec['mode'] = { $case: 'replicated', value: { replicas: 4 } };
  const hosts = cluster.nodes.map(({ id }) => id);
  const day = async (number: number) => {
    cluster.behaviour = (task) =>
      task.slot === 1 ? { end: { state: TaskState.FAILED, afterMs: 30 } } : {};
    const update = { parallelism: 0, monitorNs: 50_000_000, failureAction: 'continue' };
    const id = await cluster.create(serviceFixture({ spec: { mode, update } }));
    await cluster.run(300);
    cluster.behaviour = () => ({});
    const task = taskSpecFixture({ container: { image: `web:${number}` } });
    await cluster.update(id, (spec) => ({ ...spec, task }));
    const host = `day${String(number).padStart(22, '0')}`;
    const status = { state: NodeState.READY };
    await writer.write([createAction('node', nodeFixture({ id: host, status }))]);
    hosts.push(host);
    await cluster.run(300);
    const gone = hosts.shift() ?? '';
    await cluster.down(gone);
    await cluster.run(100);
    await writer.write([removeAction('node', gone)]);
    await writer.write([removeAction('service', id)]);
    await cluster.run(300);
    consensus.entries.length = 0; // Clear the fake's copy of the log, which would retain the ids.
  };
  for (let number = 1; number <= FIRST_DAYS; number++) await day(number);
  const before = await idsInMemory();
  for (let number = FIRST_DAYS + 1; number <= DAYS; number++) await day(number);
  t.is(store.count('service'), 0);
  t.is(store.count('task'), 0);
  const more = (await idsInMemory()) - before;
  t.true(
    more < DAYS - FIRST_DAYS,
    `${more} ids more than ${before}, after ${DAYS - FIRST_DAYS} days`,
  );
  await cluster.stopLeading();
});
