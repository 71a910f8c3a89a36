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
