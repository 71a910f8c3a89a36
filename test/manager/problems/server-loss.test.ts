// Each row is a stack on three servers, and what the status says about it.
import test from 'ava';
import { serverLossJson } from '../../../agent/api/engine/routes/operations.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { serverLossLines } from '../../../shared/dashboard/server-loss-text.ts';
import { MIB } from '../../../shared/docker/units.ts';
import {
  Autoscaling,
  type Service,
  TaskState,
  Volume,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  PLACE_VOLUME_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { askServerLoss } from '../../support/server-loss.ts';
import { storeFixture } from '../../support/store.ts';

type Placed = readonly [Service, nodes: string];
type Options = Partial<{ mounts: object[]; labels: object; constraints: string[]; more: object }>;

function service(
  name: string,
  nodes: string,
  { mounts = [], labels, constraints = [], more }: Options = {},
): Placed {
  const task = { container: { mounts }, placement: { constraints }, ...more };
  const mode = { $case: 'replicated', value: { replicas: nodes.length } } as const;
  return [
    serviceFixture({
      id: name,
      spec: {
        name,
        task,
        mode,
        labels: { [STACK_LABEL]: 'shop', [PLACE_VOLUME_LABEL]: 'follow', ...labels },
      },
    }),
    nodes,
  ];
}

const data = (source: string, driver = '') => ({
  mounts: [
    {
      type: source.startsWith('/') ? 'bind' : 'volume',
      source,
      target: '/d',
      volume: { driver, labels: { [STACK_LABEL]: 'shop' } },
    },
  ],
});
const mounting = (driverOptions: object) => ({
  mounts: [{ type: 'volume', source: 'pg', target: '/d', volume: { driverOptions } }],
});
const LARGE = { more: { resources: { reservations: { memoryBytes: 600 * MIB } } } };
const member = (name: string, node: string) =>
  service(name, node, { ...data(name), labels: { [AVAILABILITY_GROUP_LABEL]: 'kv' } });

async function report(
  placed: readonly Placed[],
  managers: string,
  caller = SOCKET_CALLER,
  prepared = 'abc',
) {
  const replicated = (name: string, current: string[]) =>
    Volume.fromPartial({
      id: name,
      spec: { name, driver: 'replicated' },
      replication: { copies: ['a', 'b'], current, formatted: true },
    });
  const status = { state: TaskState.RUNNING, healthy: true };
  const { store } = await storeFixture({
    cluster: [clusterFixture()],
    node: [...'abc'].map((id) =>
      nodeFixture({
        id,
        description: {
          hostname: id,
          features: [...FEATURES],
          storage: { replication: { problem: prepared.includes(id) ? '' : 'install drbd-utils' } },
          resources: { memoryBytes: 1_000 * MIB },
        },
        ...(managers.includes(id) && { managerStatus: {} }),
      }),
    ),
    volume: [replicated('safe', ['a', 'b']), replicated('degraded', ['b'])],
    location: [
      ['idle', 'b'],
      ['gone', 'removed'],
    ].map(([volume = '', nodeId = '']) =>
      VolumeLocation.fromPartial({ id: volume, volume, nodeId, services: ['db'] }),
    ),
    autoscaling: placed.map(([{ id }]) =>
      Autoscaling.fromPartial({ id, size: { typicalBytes: MIB, peakBytes: MIB } }),
    ),
    service: placed.map(([one]) => one),
    task: placed.flatMap(([one, nodes]) =>
      [...nodes].map((nodeId, at) => taskOf(one, { nodeId, slot: at + 1, status })),
    ),
  });
  const stacks = await askServerLoss(store, {}, caller);
  return stacks.flatMap((one) => serverLossLines(serverLossJson(one), 0)).join('\n');
}

const SURVIVES =
  /^Stack shop survives the loss of any one server\. It fits in the memory of the others\.$/;
// biome-ignore format: one row per line
const ROWS: readonly (readonly [title: string, placed: Placed[], expected: RegExp, managers?: string])[] = [
  ['a stateless service', [service('web', 'a')], SURVIVES],
  ['a route without DNS records', [service('web', 'ab', { labels: { 'shoal.http.host': 'shop.test' } })], /survives.*\n.*shoal dns enable/],
  ['two local volumes', [service('db', 'a', data('pg')), service('web', 'b', data('files'))], /^Losing a would stop db, and lose data that has no backup \(pg\)\.\nLosing b .*\(files\)\.\n.*x-replicate: true/],
  ['a replicated volume', [service('db', 'a', data('safe', 'replicated'))], SURVIVES],
  ['a replicated volume with one current copy', [service('db', 'b', data('degraded', 'replicated'))], /^Losing b would stop db.*\n.*lacks its second copy$/],
  ['a written host path', [service('db', 'c', data('/srv/db'))], /^Losing c .*\(\/srv\/db\)\.\n.*named volume/],
  ['a constraint', [service('web', 'a', { constraints: ['node.hostname==a'] })], /^Losing a would stop web, but lose no data\.\n.*constraints of web$/],
  ['a group on three servers', [member('x', 'a'), member('y', 'b'), member('z', 'c')], SURVIVES],
  ['a group whose majority shares a server', [member('x', 'a'), member('y', 'a'), member('z', 'c')], /^Losing a would stop x, y, but lose no data\.\n.*separate nodes$/],
  ['a volume for each replica', [service('db', 'ab', data('pg-{{.Task.Slot}}'))], /^Losing a would lose data that has no backup \(pg-1\)\.\nLosing b .*\(pg-2\)\.\n.*each replica of db/],
  ['a service that is scaled to zero', [service('db', '', data('idle')), service('web', 'a')], /^Losing b would stop db, and lose data that has no backup \(idle\)/],
  ['data on a lost server', [service('db', '', data('gone')), service('web', 'a')], /^It is unknown .*: gone is on .*, which is down\.$/],
  ['a volume that binds a path', [service('db', 'c', mounting({ type: 'none', o: 'bind', device: '/srv/db' }))], /^Losing c .*\(\/srv\/db\)/],
  ['a network share', [service('db', 'c', mounting({ type: 'nfs', device: ':/db' }))], /^It is unknown .*cannot see where pg is stored\.$/],
  ['a volume in memory', [service('db', 'c', mounting({ type: 'tmpfs', device: 'tmpfs' }))], SURVIVES],
  ['a task that is not restarted', [service('web', 'a', { more: { restart: { condition: 'none' } } })], /^Losing a would stop web, but .*\n.*restart policy/],
  ['reservations that fit', [service('x', 'a', LARGE), service('y', 'b', LARGE)], SURVIVES],
  ['reservations that fill every server', [service('x', 'a', LARGE), service('y', 'b', LARGE), service('z', 'c', LARGE)], /^Losing a would stop x, .*make room for x .*insufficient/s],
  ['the only manager', [service('web', 'a')], /^Losing a would stop web, but lose no data\.\n.*shoal node promote/, 'a'],
  ['data without three managers or backups', [service('db', 'b', data('pg'))], /shoal backup schedule/, 'a'],
];

for (const [title, placed, expected, managers = 'abc'] of ROWS)
  test(`the loss of a server: ${title}`, async (t) =>
    t.regex(await report(placed, managers), expected));

test('x-replicate is not advised where a deployment would refuse it or leave the volume local', async (t) => {
  const advice = async (options: Options, prepared = 'abc') =>
    (await report([service('db', 'a', options)], 'abc', SOCKET_CALLER, prepared))
      .split('\n')
      .at(-1) ?? '';
  t.regex(await advice(data('pg'), 'a'), /shoal cluster prepare" \(b: install drbd-utils\)$/);
  t.regex(await advice({ ...data('pg'), constraints: ['node.hostname==a'] }), /second node meet/);
  t.regex(await advice(mounting({})), /keep a backup of volume pg/);
});

test('a user with a scope learns nothing about other stacks', async (t) => {
  const scope = [{ prefixes: ['blog_'], labels: [] }];
  const caller = { ...SOCKET_CALLER, role: 'operator', way: 'token', scope } as const;
  t.is(await report([service('db', 'a', data('pg'))], 'abc', caller), '');
});

test('a volume with a backup is not listed with one that has none', (t) => {
  const data = { Data: ['a', 'b'], WithoutBackup: ['b'], BackupAt: new Date(0).toISOString() };
  const Servers = [{ NodeID: '', Hostname: 'h1', Services: ['db'], ...data }];
  t.deepEqual(serverLossLines({ Stack: 'shop', Servers, Advice: '' }, 2 * 3_600_000), [
    'Losing h1 would stop db, and lose data that has no backup (b) and what was written since the backup 2 hours ago (a).',
  ]);
});
