import test from 'ava';
import { type CacheEntry, CacheTable } from '../../../../agent/builder/solver/cache-table.ts';
import { stepKey } from '../../../../agent/builder/solver/keys.ts';
import { matchesName } from '../../../../agent/builder/solver/name-pattern.ts';
import { ownerIds } from '../../../../agent/builder/solver/owner.ts';
import { baseImage } from '../../../../agent/builder/solver/plan-request.ts';
import { runStep } from '../../../support/build-plans.ts';

test('the cache key of RUN includes its environment but not proxies or secrets', (t) => {
  const key = (fields: Parameters<typeof runStep>[1], network = 'bridge') =>
    stepKey('base', { kind: 'run', step: runStep('make', fields), mounts: [], network }).text;
  t.is(key({}), key({ uncountedEnv: ['http_proxy=x'] }));
  t.not(key({}), key({ env: ['A=1'] }));
  t.not(key({}), key({ user: 'web' }));
  t.not(key({}), key({}, 'none'));
});

test('the cache key of copied files depends on their content, not their origin', (t) => {
  const key = (base: string, digest: string, name: string) =>
    stepKey(base, {
      kind: 'copy',
      target: '/x',
      owner: '',
      mode: '',
      isLinked: false,
      keepParents: false,
      inputs: [
        {
          source: { kind: 'files', from: { kind: 'context', name }, pattern: '.', unpack: false },
          digest,
        },
      ],
    });
  t.deepEqual(key('a', 'one', ''), key('a', 'one', 'other'));
  t.not(key('a', 'one', '').text, key('a', 'two', '').text);
  t.not(key('a', 'one', '').text, key('b', 'one', '').text);
  t.is(key('a', 'one', '').inputs, key('b', 'one', '').inputs);
});

function kept(key: string, base: string, lastUsedMs: number): CacheEntry {
  const common = {
    kind: 'regular',
    snapshot: key,
    inputs: '',
    description: '',
    createdMs: 0,
  } as const;
  return { ...common, key, id: key, base, lastUsedMs, useCount: 0, sizeBytes: 10 };
}

test('the cache evicts the least recently used entry first and keeps the parents of others', (t) => {
  const table = new CacheTable();
  for (const each of [
    kept('a', 'image', 1),
    kept('b', 'a', 2),
    kept('c', 'b', 9),
    kept('d', 'a', 3),
  ]) {
    table.set(each);
  }
  const surplus = (bytes: number, needed = '') =>
    table.evictionCandidates(bytes, ({ id }) => id === needed).map(({ key }) => key);
  t.deepEqual(surplus(40), []);
  t.deepEqual(surplus(30), ['d']);
  t.deepEqual(surplus(0), ['d', 'c', 'b', 'a']);
  t.deepEqual(surplus(0, 'b'), ['d', 'c']);
  const [first, ...more] = table.evictionCandidates(40, () => false, undefined, 3);
  t.deepEqual([first?.key, more], ['d', []]);
});

test('file names match patterns as in Go', (t) => {
  const cases: [string, string, boolean][] = [
    ['a.txt', '*.txt', true],
    ['.txt', '*.txt', true],
    ['ab', 'a?', true],
    ['a', 'a?', false],
    ['b', '[a-c]', true],
    ['b', '[^a-c]', false],
    ['*', '\\*', true],
    ['x', '\\*', false],
    ['a+b(c)', 'a+b(c)', true],
    ['a.b.txt', 'a**t', true],
    ['a'.repeat(250), `${'*a'.repeat(30)}*b`, false],
  ];
  for (const [name, pattern, expected] of cases)
    t.is(matchesName(name, pattern), expected, `${name} ${pattern}`);
});

test("owner names are resolved in the target's file system", (t) => {
  const files = { passwd: 'web:x:1000:1001::/:/bin/sh\n', group: 'log:x:7:\n' };
  const cases = { '': '', '5': '5:5', '5:6': '5:6', web: '1000:1001', 'web:log': '1000:7' };
  for (const [owner, expected] of Object.entries(cases)) t.is(ownerIds(owner, files), expected);
  t.throws(() => ownerIds('nobody', files), { message: /unable to find user nobody/ });
});

test('baseImage() accepts null for missing configuration fields', (t) => {
  const { config, platform } = baseImage({
    os: 'linux',
    architecture: 'amd64',
    config: { Cmd: null, User: 'a' },
  });
  t.deepEqual([config, platform], [{ User: 'a' }, 'linux/amd64']);
});
