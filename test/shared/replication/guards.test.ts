// Checks that the simulation cannot detect one at a time, because another check or a rare order hides their absence.
import test from 'ava';
import { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import { decide } from '../../../shared/replication/decide.ts';
import { type Facts, plan } from '../../../shared/replication/plan.ts';
import { afterRestore, applyProposal } from '../../../shared/replication/transitions.ts';
import type { Action, Observation, Proposal, Resource } from '../../../shared/replication/types.ts';

type Change = Partial<Replication>;

const RECORD = Replication.fromPartial({
  epoch: 5,
  sizeBytes: 1,
  capacityBytes: 1,
  secret: 's',
  copies: ['a', 'b'],
  current: ['a', 'b'],
  extended: ['a', 'b'],
  primary: 'b',
  formatted: true,
});
const SECONDARY: Resource = {
  role: 'Secondary',
  disk: 'UpToDate',
  connection: 'Connected',
  secret: 's',
  peerRole: 'Primary',
  peerDisk: 'UpToDate',
  suspended: false,
  sizeBytes: 1,
};
const ALONE = { connection: 'StandAlone', peerRole: 'Unknown', peerDisk: 'DUnknown' } as const;
const PRIMARY = { role: 'Primary', peerRole: 'Secondary' } as const;

const REJECTED: readonly (readonly [string, Proposal, Change])[] = [
  ['without being the successor', 'take-over', {}],
  ['with a copy that is not current', 'take-over', { successor: 'a', current: ['b'] }],
  ['while its peer is the primary', 'synced', { current: ['b'] }],
  ['while its peer is the primary', 'fence', {}],
  ['on an unverified record', 'fence', { primary: 'a', unverified: true }],
  ['on an unverified record', 'confirm', { primary: 'a', unverified: true }],
  ['with a copy that is not current', 'retire', { primary: '', leaving: 'b', current: ['b'] }],
];

for (const [when, kind, change] of REJECTED) {
  test(`the managers reject a node's ${kind} ${when}`, (t) => {
    const request = { kind, nodeId: 'a', epoch: RECORD.epoch };
    t.true('rejected' in applyProposal({ ...RECORD, ...change }, request, () => 'new'));
  });
}

const UNCHANGED: readonly (readonly [string, Change, Partial<Facts>])[] = [
  [
    'grant the primary to a copy that is not current',
    { primary: '', current: ['b'] },
    { claimant: 'a' },
  ],
  ['name a successor that is not current', { current: ['b'] }, { isLost: (id) => id === 'b' }],
  ['let a copy grow alone while the other one is current', { sizeBytes: 2 }, {}],
  [
    'let a copy grow alone before it has its space',
    { sizeBytes: 2, current: ['b'], extended: ['a'] },
    {},
  ],
  ['delete a former copy before the new one is current', { current: ['b'], retired: ['c'] }, {}],
];

for (const [what, change, facts] of UNCHANGED) {
  test(`the leader does not ${what}`, (t) => {
    const quiet = {
      isLost: () => false,
      isRemoved: () => false,
      isDue: () => false,
    };
    const none = { claimant: undefined, candidate: () => undefined, newSecret: () => 'new' };
    t.is(plan({ ...RECORD, ...change }, { ...quiet, ...none, ...facts }), undefined);
  });
}

test('a restore cancels the deletion of former copies', (t) => {
  t.like(afterRestore({ ...RECORD, obsolete: ['c'] }, 9), { retired: ['c'], obsolete: [] });
});

function decideOnA(change: Change, resource?: Partial<Resource>, other?: Partial<Observation>) {
  const record = { ...RECORD, ...change };
  const observed = {
    backingBytes: 1,
    resource: resource && { ...SECONDARY, ...resource },
    mounted: false,
    inUse: false,
    abandoned: false,
    lastPeer: { nodeId: 'b', epoch: 1 },
    ...other,
  };
  return decide({ nodeId: 'a', record, claimed: record.primary === 'a', observed });
}

const FORMER = { lastPeer: { nodeId: 'c', epoch: 3 } };
const GROWN = { sizeBytes: 2, deviceBytes: 2, current: ['b'] };
const STEPS: readonly (readonly [string, Action, ...Parameters<typeof decideOnA>])[] = [
  ['a secondary does not report a resync', {}, { current: ['b'] }, {}],
  ['a successor keeps a working link', {}, { successor: 'a' }, {}],
  [
    'a link with an old secret proves no resync',
    { command: 'disconnect' },
    { primary: 'a', current: ['a'] },
    { ...PRIMARY, secret: 'old' },
  ],
  [
    'a primary reports a peer without a disk',
    { ask: 'fence' },
    { primary: 'a' },
    { ...PRIMARY, peerDisk: 'Diskless' },
  ],
  [
    'a Consistent copy reports before it connects',
    { ask: 'stale' },
    {},
    { ...ALONE, disk: 'Consistent' },
  ],
  [
    'a primary without a disk reports before it shuts down',
    { ask: 'stale' },
    { primary: 'a' },
    { ...ALONE, role: 'Primary', disk: 'Diskless' },
  ],
  [
    'a connected secondary does not attach its disk',
    { command: 'down' },
    { current: ['b'], failed: ['a'] },
    { disk: 'Diskless' },
  ],
  [
    'a copy closes the link before it retires its peer',
    { command: 'disconnect' },
    { primary: '', leaving: 'b' },
    { peerRole: 'Secondary' },
  ],
  [
    'a copy closes a waiting link before it resizes',
    { command: 'disconnect' },
    GROWN,
    { ...ALONE, connection: 'Connecting' },
    { backingBytes: 2 },
  ],
  [
    'a copy keeps the link that a primary without a disk depends on',
    {},
    { ...GROWN, current: ['a'] },
    { peerDisk: 'Diskless' },
    { backingBytes: 2 },
  ],
  [
    'a copy without space connects while no device has grown',
    { command: 'connect' },
    { sizeBytes: 2 },
    ALONE,
  ],
  [
    'a new copy does not make its source grow',
    {},
    { sizeBytes: 2, current: ['b'] },
    { ...ALONE, connection: 'Connecting', disk: 'Inconsistent', sizeBytes: 2 },
    { backingBytes: 2 },
  ],
  [
    'a copy reports a size that makes it refuse its peer',
    { ask: 'enlarged' },
    { sizeBytes: 2 },
    { ...ALONE, connection: 'Connecting', sizeBytes: 2 },
  ],
  ['a current copy does not discard its data', { command: 'connect' }, {}, ALONE],
  [
    'no copy discards its data on an unverified record',
    { command: 'connect' },
    { current: ['b'], unverified: true },
    ALONE,
  ],
  ['a new peer is stored before the connection', { command: 'remember-peer' }, {}, ALONE, FORMER],
  [
    'a new peer is stored before a report',
    { command: 'remember-peer' },
    {},
    { ...ALONE, disk: 'Consistent' },
    FORMER,
  ],
  [
    'a peer that was connected before an upgrade is stored',
    { command: 'remember-peer' },
    {},
    {},
    { lastPeer: undefined },
  ],
  ['a connected peer is not stored from a restored record', {}, { unverified: true }, {}, FORMER],
  [
    'a copy without a stored peer connects after a restore',
    { command: 'connect' },
    { unverified: true },
    ALONE,
    { lastPeer: undefined },
  ],
];

for (const [title, expected, ...situation] of STEPS) {
  test(title, (t) => t.deepEqual(decideOnA(...situation), expected));
}

test('no empty copy is created next to one that is not known to be current', (t) => {
  t.deepEqual(Object.keys(decideOnA({ unverified: true }, undefined, { backingBytes: 0 })), [
    'waiting',
  ]);
});

test('a copy connects to a former peer on neither a restored nor an outdated record', (t) => {
  for (const change of [{ unverified: true }, { epoch: 2 }]) {
    const { command, problem = '' } = decideOnA(change, ALONE, FORMER);
    t.is(command, undefined);
    t.regex(problem, /last on node c, which can have newer data/);
  }
});
