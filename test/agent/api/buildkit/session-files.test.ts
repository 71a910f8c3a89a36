import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { ContextCache } from '../../../../agent/api/buildkit/io/context-cache.ts';
import { SessionConnection } from '../../../../agent/api/buildkit/io/session-connection.ts';
import { SessionFiles } from '../../../../agent/api/buildkit/io/session-files.ts';
import { readSmallFiles } from '../../../../agent/api/buildkit/io/small-files.ts';
import { TreeThread } from '../../../../agent/api/buildkit/io/tree-thread.ts';
import { Sessions } from '../../../../agent/api/buildkit/sessions.ts';
import { EngineServer } from '../../../../agent/api/engine/io/server.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import { BuildClient } from '../../../support/build-client.ts';
import { fakeSpace } from '../../../support/disk.ts';
import { FileSender } from '../../../support/file-sender.ts';

const never = new AbortController().signal;

/** Sets up a client with a directory, and the engine components that fetch it. */
async function setUp(t: ExecutionContext) {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-files-'));
  const client = join(folder, 'client');
  await mkdir(join(client, 'src'), { recursive: true });
  await writeFile(join(client, 'src/a'), 'a'.repeat(100_000));
  await writeFile(join(client, 'Dockerfile'), 'FROM scratch');
  const sessions = new Sessions(systemClock);
  const socketPath = join(folder, 'docker.sock');
  const server = new EngineServer(async () => ({ reply: { kind: 'empty', status: 200 } }), {
    socketPath,
    log: silentLog,
    http2: {
      serves: () => true,
      close: async () => undefined,
      accept: (_path, headers, socket) => sessions.add(new SessionConnection(headers, socket)),
    },
  });
  await server.listen();
  const sender = new FileSender(client);
  const opened = await BuildClient.open(socketPath, 's', [sender.service]);
  t.teardown(async () => {
    opened.close();
    await server.close();
    await rm(folder, { recursive: true });
  });
  const kept = join(folder, 'kept');
  return {
    client,
    kept,
    sender,
    session: await sessions.wait('s', never),
    folders: new ContextCache(kept, systemClock, fakeSpace()),
    thread: new TreeThread(),
  };
}

test('a second build fetches only what has changed, also after a restart', async (t) => {
  const { client, kept, sender, folders, ...parts } = await setUp(t);
  const options = { ...parts, name: 'context', exclude: ['*.o', 'é'], key: 'app' };
  const first = new SessionFiles({ ...options, folders });
  const [folder, same] = await Promise.all([
    first.directory(['src', 'b*'], never),
    first.directory(['src/a'], never),
  ]);
  t.is(folder, same);
  t.is((await readFile(join(folder, 'src/a'))).length, 100_000);
  t.is(sender.transfers.length, 1);
  t.like(sender.transfers[0]?.asked, {
    'dir-name': 'context',
    followpaths: 'src, b*',
    'exclude-patterns': '*.o, %C3%A9',
    'exclude-patterns-encoded': '1',
  });
  await first.close();
  t.is((await folders.usage())[0]?.sizeBytes, 100_012);

  await writeFile(join(client, 'b'), 'bb');
  const later = new SessionFiles({
    ...options,
    folders: new ContextCache(kept, systemClock, fakeSpace()),
  });
  t.is(await readFile(join(await later.directory(['.'], never), 'b'), 'utf8'), 'bb');
  t.is(sender.transfers[1]?.bytes, 2);
  await later.close();
  t.is((await readdir(kept)).length, 1);
});

test('concurrent builds of the same directory do not share files', async (t) => {
  const { kept, sender: _, client: __, ...parts } = await setUp(t);
  const options = { ...parts, name: 'context', exclude: [], key: 'app' };
  const both = [new SessionFiles(options), new SessionFiles(options)];
  const folders = await Promise.all(both.map((files) => files.directory(['.'], never)));
  t.not(folders[0], folders[1]);
  await Promise.all(both.map((files) => files.close()));
  t.is((await readdir(kept)).length, 1);
});

test('small files are read through symlinks that stay inside the context', async (t) => {
  const { client, session } = await setUp(t);
  await symlink('/Dockerfile', join(client, 'link'));
  await symlink('../../../src/../link', join(client, 'src/far'));
  await symlink('round', join(client, 'round'));
  await writeFile(join(client, 'empty'), '');
  const read = (...names: string[]) =>
    readSmallFiles({ session, name: 'dockerfile' }, names, never);
  const found = await read('link', 'missing', 'round', 'src/far', 'empty', 'Dockerfile');
  t.deepEqual(
    [...found].map(([name, text]) => [name, Buffer.from(text).toString()]),
    [
      ['link', 'FROM scratch'],
      ['src/far', 'FROM scratch'],
      ['empty', ''],
      ['Dockerfile', 'FROM scratch'],
    ],
  );
  t.is((await read('missing')).size, 0);
  await t.throwsAsync(read('src'), { message: 'src is not a file' });
  await writeFile(join(client, 'large'), Buffer.alloc(9_000_000));
  await t.throwsAsync(read('large'), { message: 'large is too large: 9000000 bytes' });
});

test('a build that is cancelled during the transfer leaves no files', async (t) => {
  const { client, kept, ...parts } = await setUp(t);
  await writeFile(join(client, 'large'), Buffer.alloc(30_000_000));
  const files = new SessionFiles({ ...parts, name: 'context', exclude: [], key: 'app' });
  const cancel = new AbortController();
  const fetching = files.directory(['.'], cancel.signal);
  const failed = t.throwsAsync(fetching, { message: 'enough' });
  while (parts.sender.transfers.length === 0) await new Promise(setImmediate);
  cancel.abort(new Error('enough'));
  await failed;
  await files.close();
  t.deepEqual(await readdir(kept), []);
});
