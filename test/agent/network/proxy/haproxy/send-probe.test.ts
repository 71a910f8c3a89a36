import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { sendProbe } from '../../../../../agent/network/proxy/haproxy/io/send-probe.ts';

test('sendProbe() returns the title, the redirect and the cookies, and reads no endless page', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-probe-'));
  const socketPath = join(directory, 'probe');
  const server = createServer(({ url }, response) => {
    if (url === '/old') response.writeHead(302, { location: '/new', 'set-cookie': 'a=1; Path=/' });
    if (url === '/long') response.write(`${' '.repeat(1 << 20)}<title>Late</title>`);
    response.write(url === '/' ? '<title>Shop</title>' : '<html>');
  });
  await once(server.listen(socketPath), 'listening');
  t.teardown(() => {
    server.close();
    return rm(directory, { recursive: true, force: true });
  });
  const probe = { address: '127.0.0.1', port: 80, protocol: 'http', host: 'a.test', headers: [] };
  const get = (path: string) =>
    sendProbe(socketPath, { ...probe, path }, new AbortController().signal);
  t.like(await get('/'), { status: 200, title: 'Shop' });
  t.like(await get('/long'), { status: 200, title: '' });
  t.deepEqual(await get('/old'), { status: 302, title: '', location: '/new', cookies: ['a=1'] });
});
