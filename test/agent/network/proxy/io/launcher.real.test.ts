// Runs the real launcher and HAProxy in network namespaces of their own. Requires root.

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import {
  descendants,
  isAlive,
  readTextOrEmpty,
} from '../../../../../agent/host/process/io/processes.ts';
import { PROXY_USER } from '../../../../../agent/network/proxy/io/launcher.ts';
import { sanitized } from '../../../../support/c-programs.ts';
import { testProgram } from '../../../../support/programs.ts';
import { sh } from '../../support/underlay.ts';

const PROGRAM = await sanitized('shoal-proxy');
const HOST = fileURLToPath(new URL('../../support/launcher-host.ts', import.meta.url));
const MOUNT = fileURLToPath(new URL('../../../../../deploy/mount-haproxy.sh', import.meta.url));
const WITH_HAPROXY = ['unshare', '--mount', 'sh', '-c', 'sh "$0" && exec "$@"', MOUNT];
const IS_UNPACKED = !testProgram('haproxy').startsWith('/usr/');
const HAPROXY = IS_UNPACKED ? '/usr/local/sbin/haproxy' : testProgram('haproxy');
const CONFIG = `global
  maxconn 100
  nbthread 1
frontend all
  mode http
  timeout client 1m
  bind fd@3,fd@4,fd@5,fd@6
  http-request return status 200 content-type text/plain lf-string "%[src] %[dst_port]"
`;

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await pause(10);
}

async function createHost(t: ExecutionContext) {
  // The name lets run.sh find the namespaces of a test that was killed.
  const name = `nt${randomBytes(3).toString('hex')}`;
  const directory = join(tmpdir(), name, 'proxy');
  const inHost = (...command: string[]) => sh('nsenter', `--net=/run/netns/${name}-h`, ...command);
  const call = async (...args: string[]) =>
    JSON.parse(await inHost(...WITH_HAPROXY, process.execPath, HOST, PROGRAM, directory, ...args));
  await mkdir(join(directory, 'config'), { recursive: true });
  for (const suffix of ['h', 'p']) await sh('ip', 'netns', 'add', `${name}-${suffix}`);
  t.teardown(async () => {
    await call('remove');
    for (const suffix of ['h', 'p']) await sh('ip', 'netns', 'del', `${name}-${suffix}`);
    await rm(join(tmpdir(), name), { recursive: true });
  });
  await inHost('ip', 'link', 'set', 'lo', 'up');
  const config = join(directory, 'config', 'haproxy.cfg');
  await writeFile(config, CONFIG);
  const netns = `/run/netns/${name}-p`;
  const start = (...argv: string[]) => call('start', netns, ...argv);
  const launcher = () => Number.parseInt(readTextOrEmpty(join(directory, 'launcher.pid')), 10);
  return {
    directory,
    netns,
    call,
    start,
    launcher,
    startHaproxy: () => start(HAPROXY, '-W', '-f', config),
    processes: () => descendants([launcher()]),
    get: (address: string) => inHost('curl', '-s', '--noproxy', '*', `http://${address}/`),
    listeners: () => inHost('ss', '-Hltn'),
  };
}

test('the proxy serves both ports and families without privileges, until it is removed', async (t) => {
  const host = await createHost(t);
  t.is(await host.call('running'), null);
  t.is(await host.startHaproxy(), null);
  t.is(await host.get('127.0.0.1:80'), '127.0.0.1 80');
  t.is(await host.get('[::1]:443'), '::1 443');
  t.deepEqual(await host.call('running'), { networkId: 'n', httpPort: 80, httpsPort: 443 });
  const processes = host.processes();
  t.is(processes.length, 2);
  for (const pid of processes) {
    const status = await readFile(`/proc/${pid}/status`, 'utf8');
    for (const field of ['Uid', 'Gid'])
      t.regex(status, new RegExp(`^${field}:(\t${PROXY_USER}){4}$`, 'm'));
    for (const set of ['Inh', 'Prm', 'Eff', 'Bnd', 'Amb'])
      t.regex(status, new RegExp(`^Cap${set}:\t0+$`, 'm'));
    t.regex(status, /^NoNewPrivs:\t1$/m);
    t.is((await stat(`/proc/${pid}/ns/net`)).ino, (await stat(host.netns)).ino);
    const root = `/proc/${pid}/root`;
    t.deepEqual((await readdir(root + host.directory)).sort(), ['config', 'sockets']);
    for (const path of ['/var/lib', '/run', '/proc', '/etc/passwd'])
      t.false(existsSync(root + path), path);
  }
  t.is(await host.call('remove'), null);
  t.is(await host.listeners(), '');
  t.false(processes.some(isAlive));
  t.false(existsSync(host.directory));
});

test('a proxy that dies is restarted without refusing a connection, and dies with its launcher', async (t) => {
  const host = await createHost(t);
  await host.startHaproxy();
  await host.get('127.0.0.1');
  const first = host.processes();
  process.kill(first[0] ?? Number.NaN, 'SIGKILL');
  await until(() => !first.some(isAlive));
  t.is(await host.get('127.0.0.1'), '127.0.0.1 80');
  t.regex(readTextOrEmpty(join(host.directory, 'proxy.log')), /the proxy was killed by signal 9/);
  const second = host.processes();
  process.kill(host.launcher(), 'SIGKILL');
  await until(() => !second.some(isAlive));
  t.is(await host.call('running'), null);
});

test('a missing binary and a port in use are reported', async (t) => {
  const host = await createHost(t);
  t.regex(await host.start('/usr/sbin/no-such-haproxy'), /^haproxy is not installed/);
  await host.startHaproxy();
  const other = join(host.directory, 'other');
  const args = [process.execPath, HOST, PROGRAM, other, 'start', host.netns, '/usr/bin/true'];
  const output = await sh('nsenter', `--target=${host.launcher()}`, '--net', ...args);
  t.is(JSON.parse(output), 'port 80/tcp is already in use on this host');
});

test('the ports are freed if the proxy rejects its first configuration', async (t) => {
  const host = await createHost(t);
  await host.start(HAPROXY, '-f', '/missing.cfg');
  await until(() => !isAlive(host.launcher()));
  t.is(await host.listeners(), '');
  t.regex(readTextOrEmpty(join(host.directory, 'proxy.log')), /missing\.cfg/);
});

test('the ports are freed if the network namespace is removed', async (t) => {
  const host = await createHost(t);
  await host.startHaproxy();
  await host.get('127.0.0.1');
  await sh('ip', 'netns', 'del', basename(host.netns));
  await until(() => !isAlive(host.launcher()));
  t.is(await host.listeners(), '');
  // The teardown deletes the namespace.
  await sh('ip', 'netns', 'add', basename(host.netns));
});

test('both logs are rotated, and a program that ignores the stop signal is killed', async (t) => {
  const host = await createHost(t);
  await host.start(
    '/bin/sh',
    '-c',
    'head -c 10000000 /dev/urandom; echo last; (head -c 5000000 /dev/urandom; echo; echo done) >&2; exec sleep 1000',
  );
  const log = join(host.directory, 'proxy.log');
  await until(() => readTextOrEmpty(log).endsWith('done\n'));
  for (const path of [log, `${log}.1`]) t.true((await stat(path)).size <= (1 << 20) + (1 << 16));
  const requests = `${log}.requests`;
  await until(() => readTextOrEmpty(requests).endsWith('last\n'));
  for (const path of [requests, `${requests}.1`])
    t.true((await stat(path)).size <= (8 << 20) + (1 << 16));
  const processes = host.processes();
  await host.call('remove');
  t.false(processes.some(isAlive));
});
