import { link, mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { openPersistentSocket } from '../../../../../agent/api/engine/io/persistent-socket.ts';
import { EngineServer } from '../../../../../agent/api/engine/io/server.ts';
import { silentLog } from '../../../../../shared/log.ts';

function get(socketPath: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const asked = request({ socketPath, path: '/', agent: false }, async (response) => {
      let body = '';
      for await (const chunk of response) body += chunk;
      resolve(body);
    });
    asked.once('error', reject);
    asked.end();
  });
}

test('the next daemon serves an API socket that a container has mounted', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-kept-'));
  const path = join(folder, 'docker.sock');
  const serve = async (body: string) => {
    const keptSocket = await openPersistentSocket(path, { place: (argv) => argv });
    if (keptSocket === undefined) throw new Error('no addon: run deploy/setup.sh');
    const server = new EngineServer(
      async () => ({ reply: { kind: 'text', status: 200, contentType: 'text/plain', body } }),
      { socketPath: join(folder, 'shoal.sock'), keptSocket, log: silentLog },
    );
    await server.listen();
    return server;
  };
  const first = await serve('first');
  const keeper = Number(await readFile(`${path}.pid`, 'utf8'));
  t.teardown(async () => {
    process.kill(keeper);
    await rm(folder, { recursive: true });
  });
  t.is((await stat(path)).mode & 0o777, 0o660);
  // A hard link pins the socket's inode in the same way as a bind mount.
  const held = join(folder, 'held.sock');
  await link(path, held);
  t.is(await get(held), 'first');
  await first.close();
  const waiting = get(held);
  const second = await serve('second');
  t.is(await waiting, 'second');
  t.is(await get(path), 'second');
  t.is(Number(await readFile(`${path}.pid`, 'utf8')), keeper);
  await second.close();
});
