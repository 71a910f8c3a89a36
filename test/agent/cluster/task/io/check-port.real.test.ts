import { spawn } from 'node:child_process';
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { checkPort } from '../../../../../agent/cluster/task/io/check-port.ts';
import type { PortCheck } from '../../../../../agent/cluster/task/port-check.ts';
import { suspend } from '../../../../support/suspend.ts';

const REQUEST = { protocol: 'http', host: 'shop.test', path: '/up', headers: [] };

/** Runs a server on port 80 of a new network namespace. `line` resolves to its next output. */
async function serve(t: ExecutionContext, server: string) {
  const code = `${server}.listen(80, () => console.log('ready'))`;
  const script = `ip link set lo up; exec "${process.execPath}" -e "$0"`;
  const child = spawn('unshare', ['--net', 'sh', '-c', script, code]);
  t.teardown(() => child.kill('SIGKILL'));
  const line = async () => String((await once(child.stdout, 'data'))[0]).trim();
  await line();
  const check = (fields: Partial<PortCheck> = {}, signal = new AbortController().signal) =>
    checkPort(child.pid ?? 0, { address: '127.0.0.1', port: 80, ...fields }, signal);
  return { child, line, check };
}

test('an empty connection has no data, and ends only when the process has handled it', async (t) => {
  const { child, line, check } = await serve(
    t,
    `net.createServer((s) => s.resume().on('end', () => console.log(s.bytesRead)))`,
  );
  await suspend(child.pid ?? 0);
  const result = check();
  t.is(await check({}, AbortSignal.timeout(200)), 'failed');
  t.is(await Promise.race([result, 'pending']), 'pending');
  const bytes = line();
  child.kill('SIGCONT');
  t.is(await result, 'closed');
  t.regex(await bytes, /^0(\n0)?$/);
  t.is(await check({ port: 81 }), 'failed');
  t.is(await check({ port: 81, request: REQUEST }), 'failed');
  t.regex(
    String(await check({ port: 81, request: { ...REQUEST, protocol: 'h2c' } })),
    /^(closed|failed)$/,
  );
});

for (const [protocol, module] of [
  ['http', 'http'],
  ['h2c', 'http2'],
] as const) {
  test(`a probe with ${protocol} returns the status and the location`, async (t) => {
    const { line, check } = await serve(
      t,
      `${module}.createServer(({ url, headers: h }, response) => {
        console.log(h.host ?? h[':authority'], url, h['user-agent']);
        response.writeHead(503, { Location: '/later' }).end();
      })`,
    );
    const logged = line();
    const head = { status: 503, location: '/later' };
    t.deepEqual(await check({ request: { ...REQUEST, protocol } }), head);
    t.is(await logged, 'shop.test /up Shoal-Probe');
  });
}

test('a probe fails if the connection is closed, or the process has exited', async (t) => {
  const { child, check } = await serve(t, `net.createServer((s) => s.on('data', () => s.end()))`);
  t.is(await check({ request: REQUEST }), 'closed');
  child.kill('SIGKILL');
  await once(child, 'exit');
  t.is(await check({ request: REQUEST }), 'failed');
});

test('only an HTTP/2 server completes the handshake', async (t) => {
  const request = { ...REQUEST, protocol: 'h2c', path: '*' };
  const [http1, http2] = [
    await serve(t, 'http.createServer()'),
    await serve(t, 'http2.createServer()'),
  ];
  t.deepEqual(await http2.check({ request }), { status: 200, location: '' });
  t.regex(String(await http1.check({ request })), /^(closed|failed)$/);
});
