import * as fs from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { seedVolume } from '../../../../agent/containers/shipped/io/seeded-volume.ts';
import { isWritten } from '../../../../agent/containers/shipped/io/written-state.ts';
import { entriesOf, type Files, volume } from './volume.ts';

const FIRST = { 'dir/': '', 'dir/a': '1', gone: '1', 'old/': '', 'old/a': '1', swap: '1' };
const SECOND = { 'dir/': '', 'dir/a': '2', 'dir/b': '2', old: '2', 'swap/': '' };

test('seedVolume() replaces unwritten files in the directory that containers have mounted', async (t) => {
  const { seed, files, content, root } = volume(t);
  await seed('1', FIRST);
  t.deepEqual(files(), FIRST);
  const { ino } = fs.statSync(content);
  fs.mkdirSync(join(content, 'mount-point'));
  fs.chmodSync(join(content, 'gone'), 0o600);
  t.false(await isWritten(root));
  t.deepEqual(await seed('2', SECOND), []);
  t.deepEqual(files(), { ...SECOND, 'mount-point/': '' });
  t.is(fs.statSync(content).ino, ino);
  t.false(await isWritten(root));
});

test('seedVolume() replaces files for which Python has written bytecode, and removes it', async (t) => {
  const { seed, files, shell, root } = volume(t);
  await seed('1', { ...FIRST, 'dir/__pycache__/': '', 'dir/__pycache__/a.pyc': 'shipped' });
  shell('mkdir old/__pycache__ && echo new | tee old/__pycache__/a.pyc dir/__pycache__/a.pyc');
  t.false(await isWritten(root));
  t.deepEqual(await seed('2', SECOND), []);
  t.deepEqual(files(), SECOND);
});

const without = (files: Files, ...paths: string[]) =>
  Object.fromEntries(Object.entries(files).filter(([path]) => !paths.includes(path)));

// biome-ignore format: One row is one case.
for (const [script, conflict, expected] of [
  ['touch dir/new', '', { ...SECOND, 'dir/new': '' }],
  ['mkdir -p x/y && touch x/y/z', '', { ...SECOND, 'x/': '', 'x/y/': '', 'x/y/z': '' }],
  ['rm gone', '', SECOND],
  ['printf 2 >dir/a', '', SECOND],
  ['printf 9 >dir/a', 'dir/a', { ...SECOND, 'dir/a': '9' }],
  ['printf 9 >dir/b', 'dir/b', { ...SECOND, 'dir/b': '9' }],
  ['printf 9 >swap', 'swap', { ...without(SECOND, 'swap/'), swap: '9' }],
  ['rm gone && mkfifo gone', 'gone', { ...SECOND, gone: '' }],
  ['rm -r old', 'old', without(SECOND, 'old')],
  ['mkdir old/__pycache__ && touch old/__pycache__/a.jpg', 'old', { ...without(SECOND, 'old'), 'old/': '', 'old/a': '1', 'old/__pycache__/': '', 'old/__pycache__/a.jpg': '' }],
  ['ln -s ../../../outside old/link', 'old', { ...without(SECOND, 'old'), 'old/': '', 'old/a': '1', 'old/link': '-> ../../../outside' }],
  ['ln -sf ../../../outside/a dir/a', 'dir/a', { ...SECOND, 'dir/a': '-> ../../../outside/a' }],
  ['rm -r dir && ln -s ../../outside dir', 'dir', { ...without(SECOND, 'dir/', 'dir/a', 'dir/b'), dir: '-> ../../outside' }],
] as const) {
  test(`after "${script}", an update has ${conflict ? `a conflict in ${conflict}` : 'no conflict'}`, async (t) => {
    const { seed, files, shell, compare, prepare, root, directory } = volume(t);
    await seed('1', FIRST);
    shell(`mkdir ../../outside; printf 1 >../../outside/a; ${script}`);
    t.true(await isWritten(root));
    const paths = conflict ? [`content/${conflict}`] : [];
    const conflicts = async () => (await compare('2', SECOND)).Conflicts?.map(({ Path }) => Path) ?? [];
    t.deepEqual(await conflicts(), paths);
    t.deepEqual(await seed('2', SECOND), paths);
    t.deepEqual(files(), expected);
    // The conflict stays until someone decides it.
    t.deepEqual(await conflicts(), paths);
    t.deepEqual(await seed('2', SECOND), paths);
    await prepare('2', { Overwrite: paths });
    t.deepEqual(await seed('2', SECOND), []);
    t.deepEqual(files(), conflict ? SECOND : expected);
    t.deepEqual(await compare('2'), { State: 'current' });
    t.deepEqual(files(join(directory, 'outside')), { a: '1' });
  });
}

test('a conflict that arises after the plan fails the task, and changes nothing', async (t) => {
  const { seed, files, prepare, root, content } = volume(t);
  await seed('1', FIRST);
  await prepare('2');
  const read = async () => {
    fs.writeFileSync(join(content, 'dir/a'), 'data');
    return entriesOf(SECOND);
  };
  await t.throwsAsync(seedVolume(root, { version: '2', subpath: 'content', read }), {
    message: /a task has changed dir\/a since the plan/,
  });
  t.deepEqual(await seed('1', FIRST), []);
  t.deepEqual(files(), { ...FIRST, 'dir/a': 'data' });
});

test('a choice applies once, and a rollback is compared without its files', async (t) => {
  const { seed, files, shell, compare, prepare } = volume(t);
  const version = (text: string) => ({ conf: text, [text]: '' });
  await seed('1', version('1'));
  shell('printf task >conf');
  await prepare('2', { Keep: ['content/conf'] });
  await seed('2', version('2'));
  t.deepEqual([files(), await compare('2')], [{ conf: 'task', 2: '' }, { State: 'current' }]);
  await prepare('3', { Overwrite: ['content/conf'] });
  await seed('3', version('3'));
  await seed('4', version('4'));
  shell('printf again >conf');
  const Conflicts = [{ Path: 'content/conf', Kind: 'file' }];
  for (const earlier of ['1', '2', '3'])
    t.deepEqual(await compare(earlier), { State: 'compared', Changes: 2, Conflicts });
  t.deepEqual(await compare('0'), { State: 'unknown-version' });
  t.deepEqual(await seed('3', version('3')), ['content/conf']);
  t.deepEqual(files(), { conf: 'again', 3: '' });
});

test('without a record, every file that differs is a conflict, and none is removed', async (t) => {
  const { seed, files, shell } = volume(t);
  await seed('1', FIRST);
  shell('rm ../shipped.json');
  t.deepEqual(await seed('2', SECOND), ['content/dir/a', 'content/old', 'content/swap']);
  t.deepEqual(files(), { ...FIRST, 'dir/b': '2' });
});

for (const isInterrupted of [false, true]) {
  test(`seedVolume() continues from a record of version 0.6.0${isInterrupted ? ' with an interrupted replacement' : ''}`, async (t) => {
    const [own, other] = [volume(t), volume(t)];
    await Promise.all([own.seed('1', FIRST), other.seed('2', SECOND)]);
    const record = (root: string) => join(root, 'shipped.json');
    const entries = (isInterrupted ? [own, other] : [own]).flatMap(
      ({ root }) => JSON.parse(fs.readFileSync(record(root), 'utf8')).entries,
    );
    t.true(
      entries.includes(
        'file:6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b content/gone',
      ),
    );
    fs.writeFileSync(
      record(own.root),
      JSON.stringify({ version: isInterrupted ? '' : '1', entries }),
    );
    own.shell(
      `touch log; ${isInterrupted ? 'printf 2 >dir/a; rm gone swap; mkdir -p ../../.shipping/content' : ''}`,
    );
    t.deepEqual(await own.seed('2', SECOND), []);
    t.deepEqual(own.files(), { ...SECOND, log: '' });
    t.deepEqual(fs.readdirSync(own.directory), ['_data']);
  });
}

test('an update applies the modes of the project, but keeps those that a task has set', async (t) => {
  const { seed, shell, content } = volume(t);
  await seed('1', { run: '1', key: '1', 'logs/': '' });
  shell('chmod 600 key; chmod 777 logs; touch logs/a');
  await seed('2', { 'run*': '1', key: '2', 'logs/': '' });
  const modeOf = (path: string) => (fs.statSync(join(content, path)).mode & 0o777).toString(8);
  t.deepEqual(['run', 'key', 'logs'].map(modeOf), ['750', '600', '777']);
});

test('a project that lacks the source removes nothing from a written volume', async (t) => {
  const { seed, shell, files } = volume(t);
  await seed('1', FIRST);
  shell('touch log');
  await seed('2', {});
  t.deepEqual(files(), { ...FIRST, log: '' });
});

test('a rollback returns to the empty source with which a copied volume has started', async (t) => {
  const { seed, files, compare, prepare, content } = volume(t);
  fs.mkdirSync(content);
  fs.writeFileSync(join(content, 'rows'), 'data');
  await seed('1', {});
  await seed('2', { conf: '2' });
  t.deepEqual(await compare('1'), { State: 'compared', Changes: 1, Conflicts: [] });
  await prepare('1');
  await seed('1', {});
  t.deepEqual(files(), { rows: 'data' });
});

test('a file replaces the empty directory that stood in for it', async (t) => {
  const { seed, root, content } = volume(t);
  await seed('1', {});
  const read = async () =>
    entriesOf({ db: 'rows' })
      .slice(1)
      .map((entry) => ({ ...entry, path: '' }));
  await seedVolume(root, { version: '2', subpath: 'content', read });
  t.is(fs.readFileSync(content, 'utf8'), 'rows');
});

test('seedVolume() needs no archive for a volume that has its version', async (t) => {
  const { seed, root, shell } = volume(t);
  await seed('1', FIRST);
  shell('printf 9 >dir/a');
  await seed('2', SECOND);
  const offline = { subpath: 'content', read: () => Promise.reject(new Error('no manager')) };
  await t.notThrowsAsync(seedVolume(root, { ...offline, version: '2' }));
});

test('seedVolume() restores a mounted path that a task has removed, but not through a link', async (t) => {
  const { seed, files, shell, content, directory } = volume(t);
  await seed('1', FIRST);
  shell('rm dir/a');
  await seed('1', FIRST, 'content/dir/a');
  await seed('1', FIRST, 'content/logs');
  t.deepEqual(files(), { ...FIRST, 'logs/': '' });
  fs.symlinkSync(directory, join(content, 'link'));
  await seed('1', FIRST, 'content/link/planted');
  t.deepEqual(fs.readdirSync(directory), ['_data']);
});
