// Uses the real shoal-port-link binary to connect into this process's network namespace. Requires root.

import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { linkToPort } from '../../../../../agent/containers/runtime/io/port-link.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { sanitized } from '../../../../support/c-programs.ts';

const PROGRAM = await sanitized('shoal-port-link');

async function listen(t: ExecutionContext, host: string, serve: (socket: Socket) => void) {
  const server = createServer({ allowHalfOpen: true }, serve).listen(0, host);
  t.teardown(() => server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

for (const host of ['127.0.0.1', '::1']) {
  test(`a port link carries bytes to ${host} and back, also after the input ends`, async (t) => {
    const port = await listen(t, host, (socket) => {
      let bytes = 0;
      socket.on('data', (data) => {
        bytes += data.length;
      });
      socket.on('end', () => socket.end(Buffer.alloc(1_000_000, `${bytes}`)));
    });
    const link = await linkToPort(PROGRAM, process.pid, port);
    for (let part = 0; part < 30; part += 1) await link.write(Buffer.alloc(100_000));
    link.end();
    const parts: Uint8Array[] = [];
    for await (const part of link.output()) parts.push(part);
    t.true(Buffer.concat(parts).equals(Buffer.alloc(1_000_000, '3000000')));
  });
}

test('a client disconnect closes the connection to a silent server', async (t) => {
  const served = Promise.withResolvers<Socket>();
  const port = await listen(t, '127.0.0.1', served.resolve);
  const link = await linkToPort(PROGRAM, process.pid, port);
  const socket = await served.promise;
  socket.resume();
  link.close();
  await once(socket, 'end');
  // The first write reveals that the peer is gone, and later writes fail.
  const speaking = setInterval(() => socket.write('anybody?'), 20);
  const error = await new Promise((refused) => socket.once('error', refused));
  clearInterval(speaking);
  t.truthy(error);
});

test('a client disconnect leaves no process behind when the server does not read', async (t) => {
  const port = await listen(t, '127.0.0.1', (socket) => {
    socket.pause();
    t.teardown(() => socket.destroy());
  });
  const link = await linkToPort(PROGRAM, process.pid, port);
  // Write more than all intermediate buffers can hold.
  link.write(Buffer.alloc(20_000_000));
  await sleep(300);
  link.close();
  const argument = `\0${port}\0`;
  const isRunning = async () => (await commandLines()).some((line) => line.endsWith(argument));
  for (let round = 0; round < 50 && (await isRunning()); round += 1) await sleep(100);
  t.false(await isRunning());
});

async function commandLines(): Promise<string[]> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  return Promise.all(pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')));
}

test('a link to a port without a listener fails with the reason', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await new Promise((closed) => server.close(closed));
  const error = await t.throwsAsync(() => linkToPort(PROGRAM, process.pid, port));
  t.true(isShoalError(error, 'failed-precondition'));
  t.is(error.message, `cannot connect to port ${port}: Connection refused`);
  const missing = await t.throwsAsync(() => linkToPort('/missing', process.pid, 1));
  t.regex(missing.message, /^cannot run \/missing: .*ENOENT/);
});
