// Each row is a stack on three servers, and what the status says about it.
import test from 'ava';
import { serverLossOf } from '../../../manager/problems/server-loss.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { serverLossLines } from '../../../shared/dashboard/server-loss-text.ts';
import { type Service, TaskState, Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { clusterFixture, nodeFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import { storeFixture } from '../../support/store.ts';

type Placed = readonly [Service, nodes: string];
type Options = Partial<{ mounts: object[]; labels: object; constraints: string[] }>;

function service(
  name: string,
  nodes: string,
  { mounts = [], labels, constraints = [] }: Options = {},
): Placed {
  const task = { container: { mounts }, placement: { constraints } };
  const mode = { $case: 'replicated', value: { replicas: nodes.length } } as const;
  return [
    serviceFixture({
      id: name,
      spec: { name, task, mode, labels: { [STACK_LABEL]: 'shop', ...labels } },
    }),
    nodes,
  ];
}

const data = (source: string, driver = '') => ({
  mounts: [
    { type: source.startsWith('/') ? 'bind' : 'volume', source, target: '/d', volume: { driver } },
  ],
});
const member = (name: string, node: string) =>
  service(name, node, { ...data(name), labels: { [AVAILABILITY_GROUP_LABEL]: 'kv' } });

async function report(placed: readonly Placed[], managers: string, caller = SOCKET_CALLER) {
  const replicated = (name: string, current: string[]) =>
    Volume.fromPartial({ id: name, spec: { name }, replication: { copies: ['a', 'b'], current } });
  const status = { state: TaskState.RUNNING, healthy: true };
  const { store } = await storeFixture({
    cluster: [clusterFixture()],
    node: [...'abc'].map((id) =>
      nodeFixture({
        id,
        description: { hostname: id },
        ...(managers.includes(id) && { managerStatus: {} }),
      }),
    ),
    volume: [replicated('safe', ['a', 'b']), replicated('degraded', ['b'])],
    service: placed.map(([one]) => one),
    task: placed.flatMap(([one, nodes]) =>
      [...nodes].map((nodeId, at) => taskOf(one, { nodeId, slot: at + 1, status })),
    ),
  });
  return serverLossOf(store, caller)
    .flatMap(({ stack, servers, advice }) => {
      const Servers = servers.map((one) => ({
        NodeID: one.nodeId,
        Hostname: one.hostname,
        Services: one.services,
        Data: one.data,
        WithoutBackup: one.withoutBackup,
      }));
      return serverLossLines({ Stack: stack, Servers, Advice: advice }, 0);
    })
    .join('\n');
}

const SURVIVES = /^Stack shop survives the loss of any one server\.$/;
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
  ['the only manager', [service('web', 'a')], /^Losing a would stop web, but lose no data\.\n.*shoal node promote/, 'a'],
  ['data without three managers or backups', [service('db', 'b', data('pg'))], /shoal backup schedule/, 'a'],
];

for (const [title, placed, expected, managers = 'abc'] of ROWS)
  test(`the loss of a server: ${title}`, async (t) =>
    t.regex(await report(placed, managers), expected));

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
