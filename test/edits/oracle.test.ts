import test from 'ava';
import {
  checkCopies,
  checkFailure,
  checkRefusal,
  checkSuccess,
  type Failed,
  type Rule,
  type Success,
} from './oracle.ts';
import type { Container, DataMount, Snapshot } from './snapshot.ts';

const DATA: DataMount = {
  path: '/data1',
  volume: 'shop_vol2',
  directory: '',
  isWritable: true,
  rows: ['row1'],
};
const EMPTY = { ...DATA, volume: 'shop_vol3', rows: [] };
const DB: Container = {
  id: 'a',
  host: 'h1',
  service: 'db4',
  slot: 1,
  image: 'pgstore:v1',
  imageId: 'first',
  variables: { VAR5: 'value-6' },
  secrets: { key7: 'value-8' },
  files: {},
  mounts: [DATA],
  networks: ['shop_default'],
};
const stackOf = (containers: readonly Container[], endpoints = {}): Snapshot => ({
  containers,
  idle: [],
  endpoints: { 'site9.test': 'db4', ...endpoints },
});
const withDb = (change: Partial<Container>) => stackOf([{ ...DB, id: 'b', ...change }]);
const SECOND = { ...DB, id: 'c', slot: 2 };

function rulesOf(output: string, success: Partial<Success>): Rule[] {
  const violations = checkSuccess({
    stack: 'shop',
    output,
    allowsDestructive: false,
    before: stackOf([DB]),
    after: stackOf([DB]),
    files: [],
    keptRows: new Set(['row1', 'row2']),
    revoked: new Set(['value-1']),
    foreignValues: new Set(),
    recreated: new Set(['db4']),
    pinned: new Set(),
    ...success,
  });
  return [...new Set(violations.map(({ rule }) => rule))];
}

const SURPRISES: Readonly<Record<string, readonly [Rule, line: string, Partial<Success>]>> = {
  'unmounted data': ['data-unmounted', 'shop_db4 shop_vol2', { after: withDb({ mounts: [] }) }],
  'a dropped host name': [
    'host-name',
    'db4 site9.test',
    { after: { ...stackOf([DB]), endpoints: {} } },
  ],
  'an emptied variable': ['variable', 'db4 VAR5', { after: withDb({ variables: { VAR5: '' } }) }],
  'fewer replicas': ['replicas', 'db4 has 1 replica', { before: stackOf([DB, SECOND]) }],
  'a second writer': [
    'second-writer',
    'app5 writes vol2',
    { after: stackOf([DB, { ...SECOND, service: 'app5' }]) },
  ],
  'another image with data': ['image', 'db4 pgstore:v1', { after: withDb({ imageId: 'next' }) }],
  "someone else's change": [
    'overwritten',
    'db4 VAR5',
    { after: withDb({ variables: {} }), foreignValues: new Set(['value-6']) },
  ],
};

for (const [title, [rule, line, success]] of Object.entries(SURPRISES)) {
  test(`the oracle requires a warning before the first change for ${title}`, (t) => {
    t.deepEqual(rulesOf(`Warning: ${line}\nUpdating service shop_db4`, success), []);
    t.deepEqual(rulesOf(line, success), [rule]);
    t.true(rulesOf(`Updating service shop_db4\nWarning: ${line}`, success).includes(rule));
  });
}

const DESTRUCTIONS: readonly (readonly [Rule, line: string, Partial<Success>])[] = [
  ['data-replaced', 'db4 vol2', { after: withDb({ mounts: [EMPTY] }) }],
  ['data-deleted', 'db4 /data1', { after: withDb({ mounts: [] }), keptRows: new Set() }],
  ['secret-returned', 'db4 key7', { after: withDb({ secrets: { key7: 'value-1' } }) }],
];

for (const [rule, line, success] of DESTRUCTIONS) {
  test(`the oracle accepts ${rule} only with the flag and an announcement`, (t) => {
    const allowed = { ...success, allowsDestructive: true };
    t.deepEqual(rulesOf(`Destructive: ${line}`, allowed), []);
    t.deepEqual(rulesOf(`Warning: ${line}`, allowed), [rule]);
    t.deepEqual(rulesOf(`Destructive: ${line}`, success), [rule]);
  });
}

test('the oracle requires the name of a volume that is scaled away', (t) => {
  const mounts = [{ ...DATA, volume: 'shop_vol3', rows: ['row2'] }];
  const success = { before: stackOf([DB, { ...SECOND, mounts }]) };
  t.deepEqual(rulesOf('Warning: db4 has 1 replica, and keeps shop_vol3', success), []);
  t.deepEqual(rulesOf('Warning: db4 has 1 replica, and keeps shop_vol33', success), [
    'data-unmounted',
  ]);
});

test('the oracle rejects the loss of an unnamed volume', (t) => {
  const unnamed = { ...DATA, volume: 'a'.repeat(64) };
  const success = {
    before: stackOf([{ ...DB, mounts: [unnamed] }]),
    after: withDb({ mounts: [{ ...EMPTY, volume: 'b'.repeat(64) }] }),
    keptRows: new Set<string>(),
  };
  t.deepEqual(rulesOf('', success), ['data-deleted']);
});

test('the oracle requires a visible reason for a replacement that Compose would not perform', (t) => {
  const recreated = new Set<string>();
  t.deepEqual(rulesOf('db4 is updated', { after: withDb({}), recreated }), ['replaced']);
  t.deepEqual(rulesOf('db4 conf1', { after: withDb({ files: { conf1: '' } }), recreated }), []);
});

test('the oracle rejects an unnamed file, a printed value and a refusal with an effect', (t) => {
  t.deepEqual(rulesOf('compose.yaml', { files: ['compose.override.yaml'] }), ['output']);
  t.deepEqual(rulesOf('VAR5=value-6', {}), ['output']);
  t.deepEqual(checkRefusal(stackOf([DB]), stackOf([DB]), ''), []);
  t.like(checkRefusal(stackOf([DB]), withDb({}), ''), [{ rule: 'refusal' }]);
});

test('rows that replicas do not see need the problem that describes them', (t) => {
  const other = { ...SECOND, host: 'h2', mounts: [{ ...DATA, rows: ['row2'] }] };
  const split = stackOf([DB, other]);
  const isAccepted = (after: Snapshot, kind: string) =>
    checkCopies(split, after, [{ service: 'db4', kind, cause: 'h1, h2', remedy: '' }]).length === 0;
  const kinds = ['copies-separate', 'data-left-behind', 'crash-loop'];
  const acceptedFor = (after: Snapshot) => kinds.filter((kind) => isAccepted(after, kind));
  t.deepEqual(acceptedFor(split), ['copies-separate']);
  t.deepEqual(acceptedFor(stackOf([DB, SECOND])), ['data-left-behind']);
  t.deepEqual(acceptedFor(stackOf([DB])), ['data-left-behind']);
});

test('the oracle accepts a replacement for a renamed network only if the container shows it', (t) => {
  const rulesWith = (networks: readonly string[]) =>
    rulesOf('Update shop_db4: networks', { after: withDb({ networks }), recreated: new Set() });
  t.deepEqual(rulesWith(['shop_default-2']), []);
  t.deepEqual(rulesWith(['shop_default']), ['replaced']);
});

const KEPT_SECRET = { after: withDb({ secrets: { key7: 'value-9' } }) };

// biome-ignore format: one case per line
const FAILURES: readonly (readonly [string, Partial<Failed>, RegExp?])[] = [
  ['the earlier version in a new container', {}],
  ['a new container that was not needed', { untouched: 'db4' }, /another container/],
  ['an endpoint that fails after the exit', { unanswered: ['site9.test on h1'] }, /does not respond/],
  ['a new endpoint', { after: stackOf([DB], { 10001: 'db4' }) }, /the endpoints/],
  ['an added replica', { after: stackOf([DB, SECOND]) }, /the replicas/],
  ['the new image', { after: withDb({ imageId: 'next' }) }, /another image/],
  ['a new variable', { after: withDb({ variables: { ...DB.variables, FAULT: 'hang' } }) }, /another FAULT/],
  ['a missing row', { after: withDb({ mounts: [EMPTY] }) }, /lacks row1/],
  ['a kept secret that the result names', { ...KEPT_SECRET, output: 'Updating service shop_db4\nshop_key7 is kept' }],
  ['a kept secret that only the plan names', { ...KEPT_SECRET, output: 'shop_key7\nUpdating service shop_db4' }, /another key7/],
];

for (const [title, failed, expected] of FAILURES) {
  test(`checkFailure() ${expected ? 'rejects' : 'accepts'} ${title}`, (t) => {
    const facts = { stack: 'shop', output: '', before: stackOf([DB]), after: withDb({}) };
    const texts = checkFailure({ ...facts, unanswered: [], ...failed }).map(({ text }) => text);
    t.regex(texts.join(), expected ?? /^$/);
  });
}
