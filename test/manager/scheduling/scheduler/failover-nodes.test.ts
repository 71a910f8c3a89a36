import test from 'ava';
import { passesAll } from '../../../../manager/scheduling/scheduler/filter.ts';
import { filtersOf } from '../../../../manager/scheduling/scheduler/filters.ts';
import { separateGroupOf } from '../../../../manager/scheduling/scheduler/group.ts';
import { Mirror } from '../../../../manager/scheduling/scheduler/mirror.ts';
import { MutableUsage } from '../../../../manager/scheduling/scheduler/usage.ts';
import { VolumeLedger } from '../../../../manager/scheduling/scheduler/volume-ledger.ts';
import { NodeState, Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

// The node b has disk pressure. `db` mounts a volume with copies on a and b, and `sidecar` is in its placement group.
// biome-ignore format: one row per line
const ROWS = [
  ['takes a failover', 'db', NodeState.DOWN, { primary: 'b', current: ['b'] }, true],
  ['takes the failover of a placement group', 'sidecar', NodeState.DOWN, { primary: 'b', current: ['b'] }, true],
  ['takes a task whose other copy is behind', 'db', NodeState.READY, { current: ['b'] }, true],
  ['refuses a task that can use the other copy', 'db', NodeState.READY, { current: ['a', 'b'] }, false],
  ['refuses a task without a replicated volume', 'web', NodeState.DOWN, { primary: 'b', current: ['b'] }, false],
] as const;

for (const [title, name, state, record, expected] of ROWS) {
  test(`a node with disk pressure and a current copy ${title}`, async (t) => {
    const labels = { [PLACE_GROUP_LABEL]: 'shop' };
    const mounts = [
      { type: 'volume', source: 'pg', target: '/d', volume: { driver: 'replicated' } },
    ];
    const services = {
      db: serviceFixture({ spec: { name: 'db', labels, task: { container: { mounts } } } }),
      sidecar: serviceFixture({ spec: { name: 'sidecar', labels } }),
      web: serviceFixture({ spec: { name: 'web' } }),
    };
    const node = nodeFixture({
      id: 'b',
      description: { diskPressure: 'full', features: [...FEATURES] },
    });
    const replication = {
      ...record,
      current: [...record.current],
      copies: ['a', 'b'],
      formatted: true,
    };
    const spec = { name: 'pg', driver: 'replicated', availability: 'active' };
    const { store } = await storeFixture({
      node: [nodeFixture({ id: 'a', status: { state } }), node],
      service: Object.values(services),
      volume: [Volume.fromPartial({ id: 'v', spec, replication })],
    });
    const task = taskOf(services[name]);
    const filters = filtersOf(task, separateGroupOf(store, new Mirror(), [task]));
    t.is(passesAll(filters, { node, usage: new MutableUsage() }), expected);
  });
}

test('a task that is placed with a ledger has to pass its filter, also without other facts about storage', async (t) => {
  const mounts = [{ type: 'cluster', source: 'uploads', target: '/d' }];
  const service = serviceFixture({ spec: { name: 'files', task: { container: { mounts } } } });
  const node = nodeFixture();
  const { store } = await storeFixture({ service: [service], node: [node] });
  const passes = (ledger?: VolumeLedger) =>
    passesAll(filtersOf(taskOf(service), { ledger }), { node, usage: new MutableUsage() });
  t.deepEqual([passes(), passes(new VolumeLedger(store))], [true, false]);
});
