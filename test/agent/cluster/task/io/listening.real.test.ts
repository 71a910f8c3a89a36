import { spawn } from 'node:child_process';
import { once } from 'node:events';
import test from 'ava';
import { pendingInput, portReader } from '../../../../../agent/cluster/task/io/listening.ts';
import { dump } from '../../../../../agent/network/kernel/io/netlink-socket.ts';
import { HEADER_BYTES } from '../../../../../agent/network/kernel/netlink.ts';
import { listenersRequest, parseSockets } from '../../../../../agent/network/kernel/tcp-sockets.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { suspend } from '../../../../support/suspend.ts';

const PROXY = '169.254.64.3';
const set = (ports: string) => new Set(ports.split(' ').filter((port) => port !== ''));

for (const [socket, bind, expected] of [
  ['no socket', 'ready()', ''],
  ['an IPv4 listener', `require('net').createServer().listen(80, '0.0.0.0', ready)`, '80/tcp'],
  ['an IPv6 listener', `require('net').createServer().listen(80, '::', ready)`, '80/tcp'],
  ['an IPv4 UDP socket', `require('dgram').createSocket('udp4').bind(53, ready)`, '53/udp'],
  ['an IPv6 UDP socket', `require('dgram').createSocket('udp6').bind(53, ready)`, '53/udp'],
] as const) {
  test(`portReader() reads a network namespace that has ${socket}`, async (t) => {
    const code = `const ready = () => console.log('ready'); process.stdin.resume(); ${bind}`;
    const child = spawn('unshare', ['--net', process.execPath, '-e', code]);
    t.teardown(() => child.kill('SIGKILL'));
    await once(child.stdout, 'data');
    t.deepEqual(await portReader(child.pid ?? 0, new ManualClock())(), set(expected));
  });
}

test('portReader() separates loopback addresses, and ignores connections', async (t) => {
  const addresses = ['127.0.0.1', '127.8.0.1', '::1', '::ffff:127.0.0.1', '10.0.0.1', '::'];
  const code = `const net = require('net');
    const listen = (address, index) => new Promise((ready) => net.createServer().listen(index + 1, address, ready));
    Promise.all(${JSON.stringify(addresses)}.map(listen)).then(() => net.connect(5, '10.0.0.1', () => console.log('ready')));`;
  const setUp = 'ip link set lo up; ip address add 10.0.0.1/32 dev lo; exec "$0" -e "$1"';
  const child = spawn('unshare', ['--net', 'sh', '-c', setUp, process.execPath, code]);
  t.teardown(() => child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  const readPorts = portReader(child.pid ?? 0, new ManualClock());
  t.deepEqual([...(await readPorts())].sort(), ['5/tcp', '6/tcp']);
  t.deepEqual([...(await readPorts('loopback'))].sort(), ['1/tcp', '2/tcp', '3/tcp', '4/tcp']);
});

for (const [title, address, scope] of [
  ['without', 'fe80::1/64', 'loopback'],
  ['with', 'fd00::1/64', 'reachable'],
] as const) {
  test(`a listener for only IPv6 is ${scope} in a namespace ${title} a global IPv6 address`, async (t) => {
    const code = `require('net').createServer().listen({ port: 80, host: '::', ipv6Only: true }, () => console.log())`;
    const setUp = `ip link set lo up; ip address add ${address} dev lo; exec "$0" -e "$1"`;
    const child = spawn('unshare', ['--net', 'sh', '-c', setUp, process.execPath, code]);
    t.teardown(() => child.kill('SIGKILL'));
    await once(child.stdout, 'data');
    const readPorts = portReader(child.pid ?? 0, new ManualClock());
    t.deepEqual(await readPorts(scope), set('80/tcp'));
    t.deepEqual(await readPorts(scope === 'loopback' ? 'reachable' : 'loopback'), set(''));
  });
}

test('a dump that the kernel has no module for fails instead of being empty', async (t) => {
  const request = listenersRequest(4);
  // The second byte of the body is the protocol, and this one is reserved for experiments.
  request[HEADER_BYTES + 1] = 253;
  const sockets = Array.fromAsync(dump('/proc/self/ns/net', 'sock-diag', request, parseSockets));
  await t.throwsAsync(sockets, { message: /no such file/i });
});

test('portReader() reads a table of several pages completely', async (t) => {
  const ports = Array.from({ length: 300 }, (_, index) => index + 1);
  const code = `const listen = (port) => new Promise((ready) => require('net').createServer().listen(port, '0.0.0.0', ready));
    Promise.all([${ports}].map(listen)).then(() => console.log('ready'));`;
  const child = spawn('unshare', ['--net', process.execPath, '-e', code]);
  t.teardown(() => child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  const open = await portReader(child.pid ?? 0, new ManualClock())();
  t.deepEqual([...open].sort(), ports.map((port) => `${port}/tcp`).sort());
});

test('portReader() sees a new socket at once, and a replaced socket after 250 ms', async (t) => {
  // For each line, the process closes its last listener if the port is negative, and then opens another.
  const code = `let server;
    process.stdin.on('data', (line) => {
      if (Number(line) < 0) server.close();
      server = require('net').createServer().listen(Math.abs(line), '0.0.0.0', () => console.log());
    });`;
  const child = spawn('unshare', ['--net', process.execPath, '-e', code]);
  t.teardown(() => child.kill('SIGKILL'));
  const clock = new ManualClock();
  const readPorts = portReader(child.pid ?? 0, clock);
  const portsAfter = async (line: string) => {
    child.stdin.write(`${line}\n`);
    await once(child.stdout, 'data');
    return [...(await readPorts())].sort();
  };
  t.deepEqual(await portsAfter('53'), ['53/tcp']);
  t.deepEqual(await portsAfter('80'), ['53/tcp', '80/tcp']);
  t.deepEqual(await portsAfter('-81'), ['53/tcp', '80/tcp']);
  await clock.advance(250);
  t.deepEqual([...(await readPorts())].sort(), ['53/tcp', '81/tcp']);
});

test('a process has unread input while a connection is unaccepted or has unread data', async (t) => {
  // A server in this process would accept connections automatically, so use a separate process that the test can stop.
  const code = `const server = require('net').createServer((s) => s.on('data', () => s.end()));
    server.listen(0, '127.0.0.1', () => process.stdout.write(String(server.address().port)));`;
  const child = spawn('unshare', [
    '--net',
    'sh',
    '-c',
    `ip link set lo up; exec "${process.execPath}" -e "$0"`,
    code,
  ]);
  t.teardown(() => child.kill('SIGKILL'));
  const port = String(await new Promise((resolve) => child.stdout.once('data', resolve)));
  const pid = child.pid ?? 0;
  t.is(await pendingInput(pid, PROXY), 'none');
  await suspend(pid);
  const client = spawn('nsenter', [
    ...['--target', String(pid), '--net', process.execPath, '-e'],
    `const s = require('net').connect(${port}, '127.0.0.1', () => { s.write('x'); console.log('sent') }); s.resume();`,
  ]);
  t.teardown(() => client.kill('SIGKILL'));
  await new Promise((resolve) => client.stdout.once('data', resolve));
  t.is(await pendingInput(pid, PROXY), 'unaccepted');
  child.kill('SIGCONT');
  await new Promise((resolve) => client.once('exit', resolve));
  t.is(await pendingInput(pid, PROXY), 'none');
  t.is(await pendingInput(0x7fffffff, PROXY), 'none');
});
