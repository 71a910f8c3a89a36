/** Guards against double failures, which the simulation in test/sim/replication does not reach. */
import test from 'ava';
import { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import { decide } from '../../../shared/replication/decide.ts';
import type { Action, Observation, Resource } from '../../../shared/replication/types.ts';

const HEALTHY: Resource = {
  role: 'Secondary',
  disk: 'UpToDate',
  connection: 'Connected',
  secret: '',
  peerRole: 'Secondary',
  peerDisk: 'UpToDate',
  suspended: false,
  sizeBytes: 0,
};
const EMPTY = { backingBytes: 0, resource: undefined };

const CASES: readonly (readonly [string, Partial<Replication>, Partial<Observation>, Action])[] = [
  ['creates an empty copy next to a current one', { current: ['b'] }, EMPTY, { command: 'create' }],
  [
    'creates no empty copy next to an unverified one',
    { current: ['b'], unverified: true },
    EMPTY,
    {},
  ],
  ['reports missing data before it creates a copy', {}, EMPTY, { ask: 'stale' }],
  [
    'keeps its data if the record does not mention the node',
    { copies: ['b', 'c'] },
    { resource: undefined },
    {},
  ],
  [
    'keeps the data of a retired copy',
    { copies: ['b'], retired: ['a'] },
    { resource: undefined },
    {},
  ],
  ['closes the link before it retires its peer', { leaving: 'b' }, {}, { command: 'disconnect' }],
  ['does not take over while the link is up', { primary: 'b', successor: 'a' }, {}, {}],
  [
    'discards nothing while the record is unverified',
    { current: ['b'], unverified: true },
    { resource: { ...HEALTHY, connection: 'StandAlone' } },
    { command: 'connect' },
  ],
];

for (const [title, fields, observation, expected] of CASES) {
  test(`a node ${title}`, (t) => {
    const both = ['a', 'b'];
    const record = Replication.fromPartial({
      formatted: true,
      copies: both,
      current: both,
      extended: both,
      ...fields,
    });
    const observed = {
      backingBytes: 1,
      resource: HEALTHY,
      mounted: false,
      inUse: false,
      abandoned: false,
      ...observation,
    };
    const { waiting: _, ...action } = decide({ nodeId: 'a', record, claimed: false, observed });
    t.deepEqual(action, expected);
  });
}
