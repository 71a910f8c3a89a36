import assert from 'node:assert/strict';
import test from 'ava';
import { RouteTable } from '../../../../agent/cluster/proxy/route-table.ts';
import { AssignmentSet } from '../../../../agent/cluster/task/assignment-set.ts';
import fc from '../../../support/properties.ts';
import * as items from './items.ts';

const { certificate, challenge, endpoint, message, removal, routes, settingsOf } = items;

const NODE = { nodeId: 'here', localRange: '169.254.96.0/19' };

const anyChange = fc
  .tuple(
    fc.oneof(
      fc.tuple(fc.constantFrom('a', 'b'), fc.boolean()).map((args) => routes(...args)),
      fc
        .tuple(
          fc.constantFrom('a1', 'a2', 'b3', 'c4'),
          fc.boolean(),
          fc.constantFrom('in', 'app'),
          fc.constantFrom('here', 'there'),
        )
        .map((args) => endpoint(...args)),
      fc.constantFrom(items.host('there', '192.0.2.1'), items.host('there', '192.0.2.2')),
      fc.constantFrom(certificate('x'), certificate('x', 'new'), challenge('t'), challenge('u')),
    ),
    fc.nat(3),
  )
  .map(([change, roll]) => (roll === 0 ? removal(change) : change));

test('incremental updates add up to the complete update', (t) => {
  fc.assert(
    fc.property(fc.array(fc.array(anyChange, { maxLength: 6 }), { maxLength: 12 }), (batches) => {
      const [set, table] = [new AssignmentSet(), new RouteTable('in', settingsOf(), NODE)];
      const sums = { services: new Map(), certificates: new Map(), challenges: new Map() };
      for (const [revision, changes] of batches.entries()) {
        set.apply(message(revision, changes));
        table.apply(changes, revision);
        const fresh = new RouteTable('in', settingsOf(), NODE);
        fresh.apply(set.items(), revision);
        const whole = fresh.take(true).update;
        const update = table.hasChanges ? table.take(false).update : undefined;
        for (const kind of ['services', 'certificates', 'challenges'] as const) {
          for (const [key, value] of update?.[kind] ?? []) {
            if (value === undefined) sums[kind].delete(key);
            else sums[kind].set(key, value);
          }
          assert.deepEqual(sums[kind], whole[kind]);
        }
      }
    }),
  );
  t.pass();
});

test('only ready endpoints of routed services on the ingress network cause an update', (t) => {
  const table = new RouteTable('in', settingsOf(), NODE);
  table.apply([routes('a'), routes('b')], 1);
  table.take(true);
  table.apply([endpoint('a1', false), endpoint('a2', true, 'app'), endpoint('c3')], 2);
  t.false(table.hasChanges);
  table.apply([endpoint('a1')], 3);
  const { update, kernelRevision } = table.take(false);
  t.deepEqual([...update.services.keys()], ['a']);
  t.deepEqual(update.services.get('a')?.backends, new Map([['a1', '10.0.0.1']]));
  t.is(kernelRevision, 2, 'the kernel has routed the task since its endpoint appeared');
});

test("a service's own addresses are those of its nodes, and of its local tasks if it has an internal route", (t) => {
  const table = new RouteTable('in', settingsOf(), NODE);
  const after = (...changes: Parameters<typeof removal>[0][]) => {
    table.apply(changes, 1);
    return table.take(false).update.services.get('a')?.ownAddresses;
  };
  const hosts = [items.host('there', '192.0.2.1'), items.host('unused', '192.0.2.2')];
  const calls = items.internalRoutes('a', { app: '10.0.1.2' });
  t.deepEqual(after(...hosts, calls, endpoint('a1', true, 'in', 'there')), ['192.0.2.1']);
  t.deepEqual(after(endpoint('a2', true, 'in', 'here')), ['192.0.2.1', 'local']);
  const local = endpoint('a3', true, 'app', 'here');
  t.deepEqual(after(local, endpoint('b4', true, 'app', 'here')), [
    '10.0.0.3',
    '192.0.2.1',
    'local',
  ]);
  t.deepEqual(after(removal(local)), ['192.0.2.1', 'local']);
});

test('a ready task is no backend while it listens on no route', (t) => {
  const table = new RouteTable('in', settingsOf(), NODE);
  const change = structuredClone(routes('a'));
  const item = change.item?.item;
  if (item?.$case === 'routes') item.value.notListening = { taskIds: ['a1'] };
  const backends = () => [...(table.take(false).update.services.get('a')?.backends.keys() ?? [])];
  table.apply([change, endpoint('a1'), endpoint('a2')], 1);
  t.deepEqual(backends(), ['a2']);
  table.apply([routes('a')], 2);
  t.deepEqual(backends(), ['a1', 'a2']);
});

test('certificates and challenges are never saved to disk', (t) => {
  const set = new AssignmentSet();
  const changes = [certificate('x'), challenge('t')];
  set.apply(message(1, changes, true));
  t.deepEqual(set.forDisk().changes, []);
  t.deepEqual(set.changesForDisk(changes.map(({ key }) => key)).changes, []);
});
