// Tests ssh:// addresses with a real ssh and sshd. One server has a manager's API, whose commands run as local processes.
// A second socket has a scripted daemon.

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer, json, text } from 'node:stream/consumers';
import test from 'ava';
import { ConnectionLostError } from '../../../cli/engine/io/connection.ts';
import { Connector, type Failover } from '../../../cli/engine/io/connector.ts';
import { writeContext } from '../../../cli/engine/io/contexts.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { DOCKER_STUB_SCRIPT } from '../../../cli/provision/scripts.ts';
import { backupName } from '../../../shared/backups/names.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { freePort } from '../../support/ports.ts';
import { TEST_CACHE } from '../../support/programs.ts';
import { type Sshd, SshFixture } from '../../support/sshd.ts';
import { until } from '../../support/until.ts';

let fixture: SshFixture;
let host: EngineHost;
let sshd: Sshd;
let scripted: Server;
let scriptedSocket: string;
/** The paths that the scripted daemon has received. */
const received: string[] = [];

const address = (user = 'root', socket = '') => `ssh://${user}@127.0.0.1:${sshd.port}${socket}`;
const lastSsh = () => Number(readFileSync(join(fixture.home, 'ssh.pid'), 'utf8'));
const hasExited = async (pid: number) =>
  !existsSync(`/proc/${pid}`) || /^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));

test.before(async () => {
  [fixture, host] = await Promise.all([SshFixture.create(), EngineHost.start()]);
  Object.assign(process.env, fixture.env);
  chmodSync(host.folder, 0o755);
  await host.docker('service create -d --no-resolve-image --name web web:1'.split(' '));
  sshd = await fixture.serveSocket(host.socketPath);
  scripted = createServer((request, response) => {
    const path = request.url?.replace('/v1.44', '') ?? '';
    received.push(path);
    if (path === '/endless') response.write('first line\n');
    else if (path === '/cluster/backup-schedule')
      response.end(JSON.stringify({ Target: '/run/test-server', Status: { Name: '' } }));
    else if (path === '/reject') response.writeHead(403).end('{"message":"not allowed"}');
    else if (path !== '/silent') response.setHeader('swarm', 'active/worker').end(`"${path}"`);
  });
  scripted.on('upgrade', (_request, socket) => {
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    socket.on('error', () => undefined).pipe(socket);
  });
  scriptedSocket = join(host.folder, 'scripted.sock');
  await once(scripted.listen(scriptedSocket), 'listening');
});
test.afterEach.always(() => fixture.configure());
test.after.always(async () => {
  await fixture?.close();
  scripted?.close().closeAllConnections();
  await host?.close();
});

/** Starts a program in its own process group, as a shell does. */
function start(program: string, args: readonly string[], env = {}) {
  const child = spawn(program, args, { env: { ...fixture.env, ...env }, detached: true });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].on('data', (chunk: Buffer) => {
      output[name] += chunk;
    });
  }
  const done = once(child, 'close').then(([code, signal]) => ({ code, signal, ...output }));
  const printed = (pattern: RegExp) => until(`${pattern}`, async () => pattern.test(output.stdout));
  return { child, done, printed, pressCtrlC: () => process.kill(-Number(child.pid), 'SIGINT') };
}

const shoal = (...args: string[]) => start(process.execPath, [CLI, ...args]);

test.serial('all requests share one login, despite the output of a shell profile', async (t) => {
  await sshd.shell('echo "printf \'Welcome, shoal-relay\'" >~root/.bashrc');
  t.teardown(() => sshd.shell('rm ~root/.bashrc'));
  const before = sshd.logins();
  const engine = new Engine(address('root', scriptedSocket));
  // The total exceeds the number of stream resets that HTTP/2 libraries tolerate.
  for (let round = 0; round < 22; round++) {
    const paths = Array.from({ length: 50 }, (_, index) => `/${round}/${index}`);
    t.deepEqual(await Promise.all(paths.map((path) => engine.get(path))), paths);
  }

  // A stream that nobody reads fills its window, and must not block the others.
  const data = randomBytes(20 << 20);
  const { socket } = await engine.join('POST', '/echo');
  socket.end(data);
  t.is(await engine.get('/meanwhile'), '/meanwhile');
  t.true((await buffer(socket)).equals(data));

  const upload = Readable.from(Array.from({ length: 100 }, () => data));
  await t.throwsAsync(engine.upload('/reject', upload), { message: 'not allowed' });
  const stream = await engine.stream('/endless');
  await new Promise<void>((resolve) => stream.setTimeout(1, resolve));
  stream.destroy();
  const connections = () => new Promise((resolve) => scripted.getConnections((_, n) => resolve(n)));
  await until('the relay to close its connections', async () => (await connections()) === 0);
  t.is(sshd.logins(), before + 1);
});

test.serial('later commands reuse the connection, and replace one that is silent', async (t) => {
  // Other settings mean another connection.
  fixture.configure('SetEnv TEST=reuse');
  const list = async () =>
    t.like(await shoal('-H', address(), 'service', 'ls').done, { code: 0, stderr: '' });
  await Promise.all([list(), list(), list()]);
  const before = sshd.logins();
  await list();
  t.is(sshd.logins(), before);

  const directory = join(fixture.home, `shoal-${process.getuid?.()}`);
  const [socket = ''] = readdirSync(directory)
    .map((name) => join(directory, name))
    .sort((a, b) => statSync(b).ctimeMs - statSync(a).ctimeMs);
  const { stderr } = await start('ssh', ['-S', socket, '-O', 'check', 'unused']).done;
  const master = Number(/pid=(\d+)/.exec(stderr)?.[1]);
  process.kill(master, 'SIGSTOP');
  t.teardown(() => void process.kill(master, 'SIGKILL'));
  await list();
  t.is(sshd.logins(), before + 1);
});

test.serial('a shared connection that responds just after its deadline is not used', async (t) => {
  const directory = join(fixture.home, 'late');
  mkdirSync(directory);
  // On a busy machine, the marker can still be in the pipe when the deadline ends ssh.
  const late = `#!/bin/sh
    case "$*" in *ProxyCommand=false*) ;; *) exec ${fixture.home}/bin/ssh "$@" ;; esac
    trap 'kill $!; printf "\\nshoal-relay 1 active/manager\\n"; exit 255' TERM
    sleep 60 & wait`;
  writeFileSync(join(directory, 'ssh'), late, { mode: 0o755 });
  const env = { PATH: `${directory}:${fixture.env.PATH}` };
  const { done } = start(process.execPath, [CLI, '-H', address(), 'service', 'ls'], env);
  t.like(await done, { code: 0, stderr: '' });
});

test.serial('a lost connection fails each open request, and none is repeated', async (t) => {
  const engine = new Engine(address('root', scriptedSocket));
  const pending = [
    text(await engine.stream('/endless')),
    text((await engine.join('POST', '/echo')).socket),
    engine.post('/silent'),
  ].map((request) => t.throwsAsync(request, { instanceOf: ConnectionLostError }));
  await until('the request', async () => received.includes('/silent'));
  process.kill(lastSsh(), 'SIGKILL');
  await Promise.all(pending);
  t.is(await engine.get('/later'), '/later');
  t.is(received.filter((path) => path === '/silent').length, 1);
});

test.serial(
  'exec forwards Ctrl-C over the connection, and ssh exits with the command',
  async (t) => {
    const script = 'trap "echo caught; exit 7" INT; echo ready; while :; do sleep 0.1; done';
    const exec = shoal('-H', address('member'), 'exec', 'web', 'sh', '-c', script);
    await exec.printed(/ready/);
    exec.pressCtrlC();
    t.like(await exec.done, { code: 7, stdout: 'ready\ncaught\n', stderr: '' });
    await until('ssh to exit', () => hasExited(lastSsh()));
  },
);

test.serial('exec fails if ssh dies, and ssh exits if the command is killed', async (t) => {
  const args = ['-H', address(), 'exec', '-i', 'web', 'sh', '-c', 'echo ready; cat'];
  const first = shoal(...args);
  await first.printed(/ready/);
  process.kill(lastSsh(), 'SIGTERM');
  const { code, stderr } = await first.done;
  t.is(code, 1);
  t.regex(stderr, /^shoal: the connection to ssh:.* was lost/m);

  const second = shoal(...args);
  await second.printed(/ready/);
  second.child.kill('SIGKILL');
  await until('ssh to exit', () => hasExited(lastSsh()));
});

test.serial('a user without access to the socket needs sudo', async (t) => {
  const [admin, guest] = await Promise.all(
    ['admin', 'guest'].map((user) => shoal('-H', address(user), 'service', 'ls').done),
  );
  t.regex(admin?.stdout ?? '', /web/);
  t.is(guest?.code, 1);
  t.regex(guest?.stderr ?? '', /usermod -aG docker guest/);
});

test.serial("the user's host key policy applies, and ssh can prompt in a terminal", async (t) => {
  const unknownHost = `UserKnownHostsFile ${fixture.home}/other_hosts`;
  fixture.configure(unknownHost);
  const refused = await shoal('-H', address(), 'service', 'ls').done;
  t.is(refused.code, 1);
  t.regex(refused.stderr, /Host key verification failed.*cannot connect.*: ssh failed/s);

  fixture.configure(
    unknownHost,
    'StrictHostKeyChecking ask',
    'BatchMode no',
    'PubkeyAuthentication no',
  );
  const line = `exec ${process.execPath} ${CLI} -H ${address()} service ls`;
  const cancelled = start('script', ['-qec', line, '/dev/null']);
  await cancelled.printed(/continue connecting/);
  cancelled.child.stdin.write('\x03');
  t.is((await cancelled.done).code, 130);
  await until('ssh to exit', () => hasExited(lastSsh()));

  const terminal = start('script', ['-qec', line, '/dev/null']);
  await terminal.printed(/continue connecting/);
  terminal.child.stdin.write('yes\n');
  await terminal.printed(/password:/);
  terminal.child.stdin.write(`${fixture.password}\n`);
  const { code, stdout } = await terminal.done;
  t.is(code, 0);
  t.regex(stdout, /web/);
});

test.serial('a missing ssh, a missing Shoal and an old Shoal are explained', async (t) => {
  const other = await fixture.serveSocket(host.socketPath, { checkout: false });
  const info = (port: number, env = {}) =>
    start(process.execPath, [CLI, '-H', `ssh://root@127.0.0.1:${port}`, 'info'], env).done;
  t.regex((await info(other.port)).stderr, /Shoal is not installed on the server/);
  // All releases without the relay exit with 2 for an unknown command.
  await other.shell('echo "exit 2" | install /dev/stdin /usr/local/bin/shoal');
  t.regex((await info(other.port)).stderr, /too old for ssh:\/\/ addresses: upgrade it/);
  t.regex((await info(sshd.port, { PATH: fixture.home })).stderr, /install an OpenSSH client/);
});

test.serial('a context skips the servers that are down or are not managers', async (t) => {
  const down = `ssh://root@127.0.0.1:${await freePort()}`;
  const managers = [
    down,
    address('root', '/stopped.sock'),
    address('root', scriptedSocket),
    address(),
  ];
  await writeContext('prod', managers);
  const { code, stdout, stderr } = await shoal('--context', 'prod', 'service', 'ls').done;
  t.is(code, 0);
  t.regex(stdout, /web/);
  t.regex(stderr, /refused.*is shoald running.*not an active manager.*using ssh:\S+\d\n/s);

  const before = sshd.logins();
  const leave = await shoal('--context', 'prod', 'node', 'leave', '--force').done;
  t.is(leave.code, 1);
  t.regex(leave.stderr, /does not use another manager/);
  t.is(sshd.logins(), before);
});

test.serial(
  'after its first request, only a long-running command changes its manager',
  async (t) => {
    const first = await fixture.serveSocket(host.socketPath);
    const addresses = [`ssh://root@127.0.0.1:${first.port}`, `unix://${host.socketPath}`];
    const connect = (failover: Failover) => new Connector(() => ({ addresses }), failover);
    const [command, dashboard] = [connect('at-start'), connect('any-time')];
    const connections = await Promise.all([command.connection(), dashboard.connection()]);
    await first.stop();
    await until('the loss', async () => connections.every(({ isOpen }) => !isOpen));
    await t.throwsAsync(new Engine(command).get('/info'), { message: /ssh failed/ });
    await new Engine(dashboard).get('/info');
    t.is(dashboard.url, addresses[1] ?? '');
  },
);

test.serial(
  'a long-running command does not settle for a worker while its manager is down',
  async (t) => {
    const manager = await fixture.serveSocket(host.socketPath);
    const addresses = [`ssh://root@127.0.0.1:${manager.port}`, `unix://${scriptedSocket}`];
    const connector = new Connector(() => ({ addresses, context: 'prod' }), 'any-time');
    const connection = await connector.connection();
    await manager.stop();
    await until('the loss', async () => !connection.isOpen);
    await t.throwsAsync(connector.connection(), { message: /any manager of context "prod"/ });
  },
);

test.serial("the relay serves the server's backups and no other files", async (t) => {
  const directory = join(host.folder, 'backups');
  const name = backupName('c'.repeat(25), 0);
  const data = randomBytes(300_000);
  mkdirSync(directory);
  for (const file of [name, 'notes.txt']) writeFileSync(join(directory, file), data);
  const engine = new Engine(address());
  t.deepEqual(await json(await engine.serverBackups(directory)), [{ name, bytes: data.length }]);
  t.true((await buffer(await engine.serverBackups(directory, name))).equals(data));
  await t.throwsAsync(engine.serverBackups(directory, 'notes.txt'), { message: /not a backup/ });
  await t.throwsAsync(engine.serverBackups('/missing'), { message: /on the server: ENOENT/ });

  // The directory of the schedule exists only on the server.
  await sshd.shell(`cp ${directory}/${name} /run/test-server/`);
  const { stdout } = await shoal('-H', address('root', scriptedSocket), 'backup', 'ls').done;
  t.true(stdout.includes(name));
});

test.serial('the docker CLI reaches the cluster through a context of shoal', async (t) => {
  await shoal('context', 'create', 'both', address(), address('member')).done;
  await shoal('context', 'use', 'both').done;
  t.regex((await shoal('context', 'ls').done).stdout, /^both \* +ssh:\S+, ssh:/m);
  await sshd.shell(`ln -sf ${TEST_CACHE}/docker-clients/current/bin/docker /usr/local/bin/docker`);
  t.regex((await start('docker', ['--context', 'both', 'service', 'ls']).done).stdout, /web/);
  t.is((await start('docker', ['context', 'show']).done).stdout, 'default\n');
  const migrate = await shoal('migrate', '--from', 'unix:///missing.sock').done;
  t.regex(migrate.stderr, /cannot use the remote address ssh:.*run it on the host/);
});

test.serial('the docker CLI reaches a server that has no docker client', async (t) => {
  const server = await fixture.serveSocket(host.socketPath);
  const setUp = `PATH=/usr/local/bin:/usr/bin; ${DOCKER_STUB_SCRIPT}`;
  await server.shell(`rm -f /usr/bin/docker /usr/local/bin/docker; ${setUp}; ${setUp}`);
  const docker = (user: string, socket: string, ...args: string[]) =>
    start('docker', ['-H', `ssh://${user}@127.0.0.1:${server.port}${socket}`, ...args]);
  t.regex((await docker('admin', host.socketPath, 'service', 'ls').done).stdout, /web/);
  const secret = docker('member', '', 'secret', 'create', 'key', '-');
  secret.child.stdin.end('value');
  t.like(await secret.done, { code: 0, stderr: '' });

  await t.throwsAsync(server.shell(`${setUp}; docker ps`), {
    message: /docker client is not installed/,
  });
  await server.shell('echo "echo real client" | install /dev/stdin /usr/bin/docker');
  t.is(await server.shell(`${setUp}; docker ps`), 'real client\n');
});
