import test from 'ava';
import {
  isWorthRetrying,
  openQuestions,
  type ReviewInput,
  upgradedDatabases,
} from '../../../cli/git/questions.ts';
import { newLines } from '../../../cli/git/text.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { GitApproval } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { specTransition } from '../../../shared/project/plan/json-facts.ts';

const service = 'shop_web';
const volume = (name: string) => ({ kind: 'volume', name, subpath: '' }) as const;
const written = (path: string, files: number): Finding => ({
  code: 'files-deleted',
  service,
  directories: [{ path, files, sizeBytes: files * 10 }],
  isComplete: true,
});
const replaced: Finding = {
  code: 'data-replaced',
  service,
  path: '/a',
  from: volume('a'),
  to: volume('b'),
  isNew: true,
};

function ask(input: Partial<ReviewInput>, approval: Partial<GitApproval> = {}) {
  const nothing = {
    stack: 'shop',
    findings: [],
    transition: specTransition([], []),
    unsetVariables: [],
    adoptedVariables: [],
    unplaced: [],
    isTakeover: false,
  };
  return openQuestions({ ...nothing, ...input }, GitApproval.fromPartial(approval));
}

for (const [finding, isAsked] of [
  [replaced, true],
  [written('/uploads', 1), true],
  [{ code: 'unchecked', service, check: 'written-files', reason: 'no response' }, true],
  [
    { code: 'unchecked', service, check: 'bind-conflicts', source: './data', reason: 'h2 is down' },
    true,
  ],
  [{ code: 'port-published', service, ports: ['5432:5432/tcp'] }, true],
  [{ code: 'anonymous-volume-dropped', service, path: '/data' }, true],
  [{ code: 'database-emptied', service, image: 'redis:8' }, true],
  [{ code: 'service-removed', service, differences: [] }, true],
  [{ code: 'host-dropped', service, hosts: ['shop.example.com'] }, true],
  [{ code: 'service-updated', service, differences: [] }, false],
  [{ code: 'image-with-data', service, from: 'app:1', to: 'app:2', data: [volume('a')] }, false],
] satisfies [Finding, boolean][]) {
  test(`the finding ${'check' in finding ? finding.check : finding.code} ${isAsked ? 'needs an' : 'needs no'} approval`, (t) => {
    t.is(ask({ findings: [finding] }).length, Number(isAsked));
  });
}

test('a check without a result is repeated three times, unless the plan has another question', (t) => {
  const gap: Finding = {
    code: 'unchecked',
    service,
    check: 'written-files',
    reason: 'no response',
  };
  const retries = (findings: Finding[]) =>
    [0, 1, 2, 3, 4].filter((count) => isWorthRetrying(ask({ findings }), count));
  t.deepEqual([retries([gap]), retries([gap, replaced])], [[0, 1, 2], []]);
});

test('an unset variable and the takeover of a stack need an approval', (t) => {
  const keys = ask({ unsetVariables: ['KEY'], isTakeover: true }).map(({ key }) => key);
  t.deepEqual(keys, ['unset-KEY', 'takeover']);
});

test('a committed value for a generated variable needs an approval', (t) => {
  const input = { adoptedVariables: ['KEY'] };
  t.like(ask(input), [{ key: 'committed-KEY', isDestructive: false }]);
  t.deepEqual(ask(input, { questions: ['committed-KEY'] }), []);
});

test('a volume whose data a task can miss needs an approval', (t) => {
  const unplaced = [{ volume: 'shop_db', text: 'volume shop_db exists on n1' }];
  t.like(ask({ unplaced }), [{ key: 'unplaced-shop_db', text: 'volume shop_db exists on n1' }]);
});

test('an approval covers more files in the same directory, but no other directory', (t) => {
  const questions = ask({ findings: [written('/uploads', 1)] }).map(({ key }) => key);
  t.is(ask({ findings: [written('/uploads', 2)] }, { questions }).length, 0);
  t.is(ask({ findings: [written('/orders', 1)] }, { questions }).length, 1);
});

test('a destructive finding also needs its flag', (t) => {
  const questions = ask({ findings: [replaced] }).map(({ key }) => key);
  t.is(ask({ findings: [replaced] }, { questions, keepData: true }).length, 1);
  t.is(ask({ findings: [replaced] }, { questions, allowDestructive: true }).length, 0);
  t.is(ask({ findings: [replaced] }, { allowDestructive: true }).length, 1);
});

test('a new image counts for a database with data, also if it is built', (t) => {
  const spec = (Image: string, Target?: string): ServiceSpecJson => ({
    Name: 'shop_db',
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: {
      ContainerSpec: { Image, Mounts: Target ? [{ Type: 'volume', Source: 'data', Target }] : [] },
    },
  });
  const upgrades = (from: string, to: string, path?: string) =>
    upgradedDatabases(specTransition([spec(from, path)], [spec(to, path)])).length > 0;
  const data = '/var/lib/postgresql/data';
  t.true(upgrades('postgres:15.1', 'postgres:15.2', data));
  t.true(upgrades('shop-db:1', 'shop-db:2', data));
  t.false(upgrades('postgres:15', 'postgres:15', data));
  t.false(upgrades('redis:6', 'redis:7'));
  t.false(upgrades('app:1', 'app:2', '/uploads'));
});

test('newLines() returns the lines that follow the overlap of two logs', (t) => {
  t.deepEqual(newLines(['a', 'b', 'c'], ['b', 'c', 'd']), ['d']);
  t.deepEqual(newLines(['a', 'b'], ['a', 'b']), []);
  t.deepEqual(newLines(['a', 'b'], ['a', 'x']), ['a', 'x']);
});
