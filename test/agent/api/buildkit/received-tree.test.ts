import { lstatSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { filesIn, ReceivedTree } from '../../../../agent/api/buildkit/io/received-tree.ts';
import {
  dataPacket,
  errorPacket,
  type Stat,
  statPacket,
} from '../../../../agent/api/buildkit/packets.ts';

const FOLDER = 2 ** 31;
const LINK = 2 ** 27;

/** A client's files by path. A value is the file's text, undefined for a directory, or a symlink. */
type Files = Readonly<Record<string, string | undefined | { link: string }>>;

function statOf(path: string, content: Files[string], modTimeNs = 1e18): Stat {
  const base = { path, uid: 0, gid: 0, size: 0, modTimeNs, linkname: '' };
  if (content === undefined) return { ...base, mode: FOLDER + 0o750 };
  if (typeof content === 'object') return { ...base, mode: LINK + 0o777, linkname: content.link };
  return { ...base, mode: 0o640, size: content.length };
}

/** Sends the files like a client, and returns the paths that the receiver requested. */
function send(
  folder: string,
  files: Files,
  options: { onlyAdds?: boolean; times?: Record<string, number> } = {},
): string[] {
  const paths = Object.keys(files);
  const requests: number[] = [];
  const { onlyAdds = false, times = {} } = options;
  const tree = new ReceivedTree(folder, { onlyAdds, request: (id) => requests.push(id) });
  const asked: string[] = [];
  const answer = () => {
    for (const id of requests.splice(0)) {
      const path = paths[id] ?? '';
      asked.push(path);
      const content = files[path];
      if (typeof content !== 'string') throw new Error(`asked for ${path}`);
      if (content !== '') tree.take(dataPacket(id, Buffer.from(content)));
      tree.take(dataPacket(id, Buffer.alloc(0)));
    }
  };
  try {
    for (const path of paths) tree.take(statPacket(statOf(path, files[path], times[path])));
    tree.take(statPacket(undefined));
    while (requests.length > 0) answer();
    if (!tree.isDone) throw new Error('not done');
    return asked;
  } finally {
    tree.close();
  }
}

/** Reads the received files back from disk. */
function found(folder: string, below = ''): Files {
  const files: Record<string, Files[string]> = {};
  for (const name of readdirSync(join(filesIn(folder), below)).sort()) {
    const path = join(below, name);
    const file = join(filesIn(folder), path);
    const stat = lstatSync(file);
    if (stat.isDirectory()) Object.assign(files, { [path]: undefined }, found(folder, path));
    else if (stat.isSymbolicLink()) files[path] = { link: readlinkSync(file) };
    else files[path] = readFileSync(file, 'utf8');
  }
  return files;
}

function emptyFolder(t: { teardown(fn: () => void): void }): string {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-tree-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  return folder;
}

test("the received directory matches the client's listing, including modes and times", (t) => {
  const folder = emptyFolder(t);
  const files = { a: undefined, 'a/empty': '', 'a/text': 'hello', link: { link: '/etc' } };
  t.deepEqual(send(folder, files), ['a/empty', 'a/text']);
  t.deepEqual(found(folder), files);
  const text = lstatSync(join(filesIn(folder), 'a/text'));
  t.is(text.mode & 0o7777, 0o640);
  t.is(text.mtimeMs, 1e12);
  const below = lstatSync(join(filesIn(folder), 'a'));
  t.is(below.mode & 0o7777, 0o750);
  t.is(below.mtimeMs, 1e12);
});

test('a later transfer requests only new or changed files and removes deleted ones', (t) => {
  const folder = emptyFolder(t);
  send(folder, {
    a: undefined,
    'a/b': undefined,
    'a/b/c': '1',
    'a/d': '2',
    e: '3',
    f: { link: 'e' },
  });
  t.deepEqual(send(folder, { a: undefined, 'a/d': '2', e: '3', f: { link: 'e' } }), []);
  const next = { a: '5', e: undefined, 'e/x': '7', f: { link: 'a' }, g: '8' };
  t.deepEqual(send(folder, next), ['a', 'e/x', 'g']);
  t.deepEqual(found(folder), next);
  t.deepEqual(send(folder, next, { times: { g: 2e18 } }), ['g']);
  t.deepEqual(send(folder, next, { times: { g: 2e18 } }), []);
});

test('a transfer only adds files to a directory that a build is using', (t) => {
  const folder = emptyFolder(t);
  send(folder, { a: '1' });
  t.deepEqual(send(folder, { a: '1', b: '2' }, { onlyAdds: true }), ['b']);
  t.deepEqual(send(folder, { a: 'changed', b: '2' }, { onlyAdds: true }), []);
  t.is(found(folder).a, '1');
  t.throws(() => send(folder, { b: '2' }, { onlyAdds: true }), {
    message: /changed during the build/,
  });
});

test('the directory of an interrupted transfer is fetched again', (t) => {
  const folder = emptyFolder(t);
  send(folder, { a: '1' });
  const tree = new ReceivedTree(folder, { onlyAdds: false, request: () => undefined });
  t.throws(() => tree.take(errorPacket('no such folder')), { message: /no such folder/ });
  tree.close();
  t.false(readdirSync(folder).includes('index'));
});

test('a transfer that violates the protocol is rejected', (t) => {
  const folder = emptyFolder(t);
  const tree = new ReceivedTree(folder, { onlyAdds: false, request: () => undefined });
  tree.take(statPacket(statOf('a', { link: '/tmp' })));
  t.throws(() => tree.take(statPacket(statOf('a/b', 'x'))), { message: /is not a directory/ });
  t.throws(() => tree.take(dataPacket(7, Buffer.from('x'))), { message: /not requested/ });
  tree.close();
});

test('a transfer of 5,000 files fetches all of them and skips named pipes', (t) => {
  const folder = emptyFolder(t);
  const files: Record<string, string> = {};
  for (let i = 10_000; i < 15_000; i++) files[`f${i}`] = String(i);
  const asked: number[] = [];
  const tree = new ReceivedTree(folder, { onlyAdds: false, request: (id) => asked.push(id) });
  tree.take(statPacket({ ...statOf('a', ''), mode: 2 ** 25 + 0o600 }));
  const paths = Object.keys(files);
  for (const path of paths) tree.take(statPacket(statOf(path, files[path])));
  tree.take(statPacket(undefined));
  for (let id = asked.shift(); id !== undefined; id = asked.shift()) {
    tree.take(dataPacket(id, Buffer.from(paths[id - 1] ?? '')));
    tree.take(dataPacket(id, Buffer.alloc(0)));
  }
  t.true(tree.isDone);
  tree.close();
  const names = readdirSync(filesIn(folder));
  t.is(names.length, 5_000);
  t.is(readFileSync(join(filesIn(folder), 'f14999'), 'utf8'), 'f14999');
});
