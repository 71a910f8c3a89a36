import test from 'ava';
import { type LossFacts, planLoss, unagreed } from '../../../cli/provision/lost-node.ts';

const node = { ID: 'n2', Description: { Hostname: 'h2' } };
const nodes = [
  { ID: 'n1', Status: { State: 'ready' } },
  { ID: 'n3', Status: { State: 'down' } },
];
const location = (Volume: string, more = {}) => ({
  Volume,
  NodeID: 'n2',
  Services: ['db'],
  Waiting: 'h2 is down',
  LeftOn: [],
  ...more,
});
const replicated = (Name: string, Health: string) => ({
  Name,
  Health,
  Nodes: [{ ID: 'n2', Role: 'copy' }],
});
const Series = {
  NodeKey: 'n2',
  DataKey: '',
  OtherNodeKeys: [],
  OtherDataKeys: [],
  LeftNodeKeys: [],
  Abandoned: [],
};
const row = (LastAtMs?: number) => ({
  Name: 'data',
  Nodes: [{ ID: 'n2', Role: 'local' }],
  Backup: { LastAtMs, Series },
});
const backup = (volume: string, atMs: number, nodeKey = 'n2') => ({
  name: `b${atMs}`,
  clusterId: 'c',
  volume,
  nodeKey,
  dataKey: '',
  atMs,
});
const service = (Name: string, Labels = {}) => ({ ID: Name, Spec: { Name, Labels } });
const task = (ServiceID: string, NodeID: string, Source = '') => ({
  ServiceID,
  NodeID,
  Status: { State: 'running' },
  Spec: { ContainerSpec: { Mounts: [{ Type: 'volume', Source }] } },
});
const answer = (Kind: string, ...names: string[]) => ({
  Data: names.map((Name) => ({ Kind, Name })),
});
const plan = (facts: object) =>
  planLoss({
    node,
    nodes,
    loss: answer(''),
    rows: [],
    locations: [],
    stored: [],
    tasks: [],
    services: [],
    ...facts,
  } as unknown as LossFacts);
const outcomes = (facts: object) =>
  plan(facts).data.map(({ name, outcome, backup }) =>
    `${name} ${outcome} ${backup?.name ?? ''}`.trim(),
  );

test('a replicated volume is lost only if the leader knows no other current copy', (t) => {
  // A volume also waits during its failover.
  const rows = [replicated('failing-over', 'waiting'), replicated('last', 'waiting')];
  const facts = { rows, loss: answer('copy', 'last') };
  t.deepEqual([plan(facts).copied, outcomes(facts)], [['failing-over'], ['last given-up']]);
});

test("a replica's copy is restored once, and no service waits for it", (t) => {
  const copy = { Waiting: '', PerNode: true };
  const locations = [
    location('data', copy),
    location('data', { ...copy, NodeID: 'n1', LeftOn: ['h2'] }),
  ];
  const facts = {
    locations,
    loss: answer('volume', 'data'),
    rows: [row(2000)],
    stored: [backup('data', 2000)],
  };
  t.deepEqual(outcomes(facts), ['data restored b2000']);
  t.deepEqual(plan(facts).data[0]?.users, []);
});

const DATA = { locations: [location('data')], rows: [row(2000)] };
const UNUSED = { Services: [], Waiting: '' };
const GLOBAL = {
  loss: answer('volume', 'data'),
  services: [service('db')],
  tasks: [task('db', 'n2', 'data')],
  stored: [backup('data', 1000), backup('data', 3000, 'n1')],
};
const GROUP = { 'shoal.availability-group': 'kv' };
const MEMBER = {
  ...DATA,
  stored: [backup('data', 2000)],
  services: [service('db', GROUP), service('peer', GROUP)],
};
const peerData = (NodeID: string, Services = ['peer']) => ({
  locations: [location('data'), location('other', { NodeID, Services })],
});

// biome-ignore format: a table
for (const [title, facts, expected] of [
  ['its last backup', { ...DATA, stored: [backup('data', 1000), backup('data', 2000)] }, 'data restored b2000'],
  ['no backup', { ...DATA, rows: [row()] }, 'data no-backup'],
  ['a backup that the target lacks', DATA, 'data unknown'],
  ['only an earlier backup than its last one', { ...DATA, stored: [backup('data', 1000)] }, 'data unknown'],
  ['an unreadable target', { ...DATA, rows: [row()], stored: undefined }, 'data unknown'],
  ['a backup under its former name', { locations: [location('new', { FormerVolumes: ['old'] })], stored: [backup('old', 2000), backup('old', 3000, 'n1')] }, 'new restored b2000'],
  ['a backup from before a rename and a move', { locations: [location('new', { FormerVolumes: ['old'], LastBackup: 'b3000' })], stored: [backup('old', 2000), backup('old', 3000, 'n1'), backup('old', 4000, 'n3')] }, 'new restored b3000'],
  ['a later backup of the data that it has left behind', { locations: [location('data', { LastBackup: 'b3000' })], rows: [{ ...row(), Backup: { Series: { ...Series, Follows: true, LeftNodeKeys: ['n1'] } } }], stored: [backup('data', 2000), backup('data', 3000, 'n1')] }, 'data restored b2000'],
  ['no written file', { locations: [location('data', { Waiting: '' })] }, ''],
  ['no service', { ...MEMBER, loss: answer('volume', 'data'), locations: [location('data', UNUSED)] }, 'data restored b2000'],
  ['no service, and a namesake in use', { ...MEMBER, loss: answer('volume', 'data'), locations: [location('data', UNUSED), location('data', { NodeID: 'n1' })] }, 'data given-up'],
  ['a service that has continued without it', { locations: [location('data', { NodeID: 'n1', LeftOn: ['h2'] })] }, 'data given-up'],
  ['no record', GLOBAL, 'data restored b1000'],
  ['no record and an unreadable target', { ...GLOBAL, stored: undefined }, 'data unknown'],
  ['no record, and a namesake with a record', { ...GLOBAL, locations: [location('data', { NodeID: 'n1' })] }, 'data given-up'],
  ['no record and no task', { stored: [backup('data', 1000)] }, 'data given-up'],
  ['a new home since its backup', { stored: [backup('data', 1000)], locations: [location('data', { NodeID: 'n1' })] }, ''],
  ['a member of its group that runs', { ...MEMBER, tasks: [task('peer', 'n1')] }, 'data group'],
  ['a member of its group that is restarting', { ...MEMBER, ...peerData('n1') }, 'data group'],
  ['another replica in its group', { ...MEMBER, ...peerData('n1', ['db']) }, 'data group'],
  ['a group that is lost too', { ...MEMBER, ...peerData('n3'), tasks: [task('peer', 'n3')] }, 'data restored b2000'],
] as const) {
  test(`planLoss() plans a volume with ${title}`, (t) => {
    t.is(outcomes(facts).join(), expected);
  });
}

test('a backup that is not restored is named, and so is a host path', (t) => {
  const { data } = plan({ loss: answer('path', '/data'), stored: [backup('uploads', 1000)] });
  t.regex(
    data.map(({ line }) => line).join('\n'),
    /uploads is lost, unless you have already deleted it. Its backup b1000 is not restored\n\/data is a writable bind/,
  );
});

test('the backup of a deleted volume with the same name is named, but not restored', (t) => {
  const rows = [{ ...row(), Backup: { Series: { ...Series, SinceMs: 1500 } } }];
  const [data] = plan({ ...DATA, rows, stored: [backup('data', 1000)] }).data;
  t.like(data, { outcome: 'no-backup', backup: undefined, namesake: { name: 'b1000' } });
  t.regex(data?.line ?? '', /no backup of its own, and is not restored. .* has the backup b1000/);
});

test('a service that waits for a host path is named with it', (t) => {
  const pathLocations = [location('/srv/db')];
  t.like(plan({ loss: answer('path', '/srv/db', '/srv/old'), pathLocations }).data, [
    { name: '/srv/db', outcome: 'given-up', users: ['db'] },
    { name: '/srv/old', users: { length: 0 } },
  ]);
});

test('unagreed() finds further data, another outcome and an older backup', (t) => {
  const at = (atMs: number) => plan({ ...DATA, rows: [row()], stored: [backup('data', atMs)] });
  const counts = [
    at(3000),
    plan({}),
    at(1000),
    plan(DATA),
    plan({ loss: answer('path', '/a') }),
  ].map((now) => unagreed(now, at(2000)).length);
  t.deepEqual(counts, [0, 0, 1, 1, 1]);
});
