import test from 'ava';
import { type LossFacts, lossOf } from '../../../cli/provision/lost-node.ts';

const node = { ID: 'n2', Description: { Hostname: 'h2' } };
const location = (Volume: string, more = {}) => ({
  Volume,
  NodeID: 'n2',
  Services: ['db'],
  LeftOn: [],
  ...more,
});
const replicated = (Name: string, Health: string) => ({
  Name,
  Health,
  Nodes: [{ ID: 'n2', Role: 'copy' }],
});
const loss = (facts: object) =>
  lossOf({
    node,
    rows: [],
    locations: [],
    stored: [],
    tasks: [],
    services: [],
    ...facts,
  } as unknown as LossFacts);

test('a node with only copies of replicated volumes loses no data', (t) => {
  const locations = [location('elsewhere', { NodeID: 'n1' })];
  t.like(loss({ rows: [replicated('data', 'degraded')], locations }), {
    isDataLost: false,
    lines: ['replicated volume data gets a new second copy'],
  });
});

test('every other kind of data on a lost node is named', (t) => {
  const { lines, unrestored, isDataLost } = loss({
    rows: [replicated('last', 'waiting')],
    locations: [
      location('data'),
      location('unused', { Services: [] }),
      location('left', { NodeID: 'n1', LeftOn: ['h2'] }),
    ],
  });
  t.true(isDataLost);
  t.deepEqual(unrestored, ['data']);
  t.regex(
    lines.join('\n'),
    /data of db has NO BACKUP.*\n.*unused, which no service.*\n.*left behind there\n.*last has no usable copy/,
  );
});

test('a renamed volume without a backup is restored from that of its former name', (t) => {
  const backup = (nodeKey: string, atMs: number) => ({ volume: 'old', nodeKey, atMs });
  const { restores, unrestored } = loss({
    locations: [location('new', { FormerVolumes: ['old'] })],
    stored: [backup('n2', 1000), backup('n2', 2000), backup('n1', 3000)],
  });
  t.deepEqual([restores, unrestored], [[backup('n2', 2000)], []]);
});

test('a backup that was written but is not listed makes the result unknown', (t) => {
  const rows = [{ Name: 'data', Nodes: [{ ID: 'n2', Role: 'local' }], Backup: { LastAtMs: 1000 } }];
  const { unknown, unrestored, lines } = loss({ rows, locations: [location('data')] });
  t.deepEqual([unknown, unrestored], [['data'], []]);
  t.regex(lines.join(), /the target lacks that backup/);
});

test('a member is restored only if no other member of its group runs', (t) => {
  const member = (Name: string, RunningTasks: number) => ({
    ID: Name,
    Spec: { Name, Labels: { 'shoal.availability-group': 'kv' } },
    ServiceStatus: { RunningTasks },
  });
  const planned = (running: number) =>
    loss({
      locations: [location('new', { FormerVolumes: ['old'] })],
      stored: [{ volume: 'old', nodeKey: 'n2', atMs: 1000 }],
      services: [member('db', 0), member('peer', running)],
    });
  t.deepEqual([planned(1).leftToGroup, planned(1).restores], [['new'], []]);
  t.deepEqual([planned(0).leftToGroup, planned(0).restores.length], [[], 1]);
});

test('a volume without a record is named, together with its backup', (t) => {
  const Mounts = ['uploads', 'cache'].map((Source) => ({ Type: 'volume', Source }));
  const { lines, isDataLost } = loss({
    tasks: [{ Spec: { ContainerSpec: { Mounts } } }],
    stored: [{ name: 'b1', volume: 'uploads', nodeKey: 'n2', atMs: 1000 }],
  });
  t.true(isDataLost);
  t.regex(lines.join('\n'), /uploads is lost. Its backup b1 is not restored\n.*cache is lost$/);
});
