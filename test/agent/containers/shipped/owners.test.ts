import test from 'ava';
import { nextWriter, withOwners } from '../../../../agent/containers/shipped/owners.ts';
import { attributesText, type Writer } from '../../../../agent/containers/shipped/record.ts';
import { emptyDirectory, type ShippedEntry } from '../../../../shared/shipped/archive.ts';

const user = (service: string, uid: number): Writer => ({ service, uid, gid: uid });

test('nextWriter() leaves the files with the first service that does not run as root', (t) => {
  const [web, step] = [user('web', 1000), user('', 7)];
  const cases = [
    [undefined, user('proxy', 0), undefined],
    [undefined, web, web],
    [web, undefined, web],
    [web, user('worker', 33), web],
    [web, step, web],
    [step, web, web],
    [web, user('web', 33), user('web', 33)],
  ] as const;
  for (const [current, starting, next] of cases) t.deepEqual(nextWriter(current, starting), next);
});

test('withOwners() takes nothing away from a volume that a checkout has filled', (t) => {
  const entry = (path: string, mode: number): ShippedEntry => ({
    ...emptyDirectory(path),
    ...{ mode, isCommitted: true },
  });
  const entries = [
    ...[entry('', 0o755), entry('key', 0o644), entry('run', 0o755), entry('new', 0o644)],
    ...[entry('logs', 0o777), { ...emptyDirectory('untracked'), uid: 5, gid: 5 }],
  ];
  const attributes = [
    `${0o775}:33:82 content`,
    `${0o600}:33:82 content/key`,
    `${0o644}:33:82 content/run`,
    `${0o755}:33:82 content/logs`,
  ];
  const record = { version: '1', entries: [], attributes };
  const owned = (writer?: Writer) => withOwners(entries, record, writer).map(attributesText);
  const expected = (owner: string) => [
    ...[0o775, 0o600, 0o755, 0o644, 0o777].map((mode) => `${mode}:${owner}`),
    `${0o755}:5:5`,
  ];
  t.deepEqual(owned(), expected('33:82'));
  t.deepEqual(owned(user('web', 33)), expected('33:82'));
  t.deepEqual(owned(user('web', 1000)), expected('1000:1000'));
});
