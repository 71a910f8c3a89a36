import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { DashboardServer } from '../../cli/dashboard/io/dashboard-server.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import { EngineHost } from '../support/engine-host.ts';

const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));

test('shoal dashboard prints its address, serves the page and exits on Ctrl-C', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const address = `unix://${host.socketPath}`;
  const child = spawn(SHOAL, ['--host', address, 'dashboard'], { stdio: 'pipe' });
  t.teardown(() => child.kill('SIGKILL'));
  let complaints = '';
  child.stderr.on('data', (data) => {
    complaints += data;
  });
  const [line] = await once(createInterface({ input: child.stdout }), 'line');
  const url = /^Open (http:\S+)$/.exec(line)?.[1] ?? '';
  const entered = await fetch(url);
  const cookie = entered.headers.get('set-cookie') ?? '';
  t.regex(cookie, /; HttpOnly; SameSite=Strict$/);
  const start = new URL(entered.headers.get('refresh')?.split('url=')[1] ?? '', url);
  const headers = { cookie: cookie.split(';')[0] ?? '' };

  const page = await fetch(start, { headers });
  t.regex(
    page.headers.get('content-security-policy') ?? '',
    /default-src 'none'; script-src 'self' /,
  );
  const html = await page.text();
  const files = [...html.matchAll(/"(\.\/[^"]+)"/g)].map(([, path = '']) => path);
  t.true(files.length > 5);
  for (const path of files) {
    t.is((await fetch(new URL(path, start), { headers })).status, 200, path);
  }
  t.is((await fetch(new URL('missing.js', start), { headers })).status, 404);
  t.is((await fetch(start)).status, 403);

  // An event stream never ends unless the server closes it.
  const events = await fetch(new URL('api/events', start), { headers });
  t.is(events.status, 200);
  child.kill('SIGINT');
  const [code] = await once(child, 'exit');
  t.deepEqual([code, complaints], [0, '']);
  await events.text().catch(() => undefined); // The server aborted the stream.
});

test('shoal dashboard rejects an invalid port', async (t) => {
  const child = spawn(SHOAL, ['dashboard', '--port', '0'], { stdio: 'ignore' });
  const [code] = await once(child, 'exit');
  t.is(code, 2);
});

test('the dashboard keeps running when browsers disconnect while being rejected', async (t) => {
  const dashboard = await DashboardServer.open(new Engine('unix:///missing.sock'));
  t.teardown(() => dashboard.close());
  const port = Number(new URL(dashboard.url).port);
  const upgrade = 'GET /x HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n';
  for (let round = 0; round < 100; round += 1) {
    const browser = connect(port, '127.0.0.1');
    await once(browser, 'connect');
    browser.write(upgrade, () => browser.resetAndDestroy());
    await once(browser, 'close');
  }
  t.is((await fetch(`http://127.0.0.1:${port}/x`)).status, 403);
});
