// Follows logs through a manager that is killed, while lines are written before, during and after the outage.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { Delivered } from '../../../cli/follow/delivered.ts';
import { converge } from '../../../cli/service/io/converge.ts';
import { loggingNode } from '../../agent/api/access-log/fixture.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { until } from '../../support/until.ts';

const PATIENCE_MS = 120_000;

/** Runs a command through a socket that can be closed, and returns a way to write lines while it is. */
async function start(t: ExecutionContext, host: EngineHost, line: string) {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const daemon = connect(host.socketPath);
    for (const socket of [client, daemon]) sockets.add(socket.on('error', () => socket.destroy()));
    client.pipe(daemon).pipe(client);
  });
  const path = join(host.folder, 'manager.sock');
  await once(server.listen(path), 'listening');
  const child = spawn(process.execPath, [CLI, '--host', `unix://${path}`, ...line.split(' ')]);
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk) => {
      output[name] += chunk;
    });
  const kill = () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  t.teardown(() => {
    child.kill();
    kill();
  });
  const printed = (name: keyof typeof output, text: string, count = 1) =>
    until(text, async () => output[name].split(text).length > count, PATIENCE_MS);
  const outage = async (meanwhile: () => void) => {
    kill();
    meanwhile();
    await printed('stderr', 'waiting for the managers');
    server.listen(path);
  };
  return { output, printed, outage };
}

async function startHost(t: ExecutionContext): Promise<EngineHost> {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  return host;
}

for (const TTY of [false, true]) {
  test(`service logs --follow prints each line once${TTY ? ', with a TTY' : ''}`, async (t) => {
    const host = await startHost(t);
    const engine = new Engine(`unix://${host.socketPath}`);
    const { ID } = await engine.post<{ ID: string }>('/services/create', {
      Name: 'web',
      Mode: { Replicated: { Replicas: 2 } },
      TaskTemplate: { ContainerSpec: { Image: 'web:1', TTY } },
    });
    await converge(engine, ID);
    // Both tasks write each line, and all lines have the same time.
    const at = new Date().toISOString().replace('Z', '000000Z');
    const write = (text: string) =>
      host.runtime.lines.push({ stream: 1, at, data: Buffer.from(text), partial: false });
    write('same');
    const { output, printed, outage } = await start(t, host, 'service logs -f --tail 5 web');
    await printed('stdout', 'same', 2);
    await outage(() => ['same', 'two words'].forEach(write));
    await printed('stdout', 'two words', 2);
    write('last');
    await printed('stdout', 'last\n', 2);
    const expected = ['last', 'same', 'same', 'two words'].flatMap((text) => [text, text]);
    t.deepEqual(output.stdout.trim().split('\n').sort(), expected);
  });
}

test('route logs --follow prints each request once, and applies --tail only at the start', async (t) => {
  const host = await startHost(t);
  const node = loggingNode(t);
  host.accessLogs.own = node.log;
  const request = (path: string) => node.request(path, { atMs: Date.now() });
  ['/old', '/a'].forEach(request);
  const line = 'route logs -f --tail 1 --filter node=h1';
  const { output, printed, outage } = await start(t, host, line);
  await printed('stdout', '/a ');
  await outage(() => ['/b', '/c'].forEach(request));
  await printed('stdout', '/c ');
  request('/d');
  await printed('stdout', '/d ');
  t.deepEqual(output.stdout.match(/(?<=a\.test)\/\w+/g), ['/a', '/b', '/c', '/d']);
});

test('logs --follow prints each line once, also those of a task that started during the outage', async (t) => {
  const host = await startHost(t);
  const first = host.taskLogs.own.add('t1', 'shop_web');
  const atMs = Date.now() - 1;
  for (const text of ['old', 'a']) first.write(text, { atMs });
  const line = 'logs -f --tail 1 --stack shop --node h1 --no-log-prefix';
  const { output, printed, outage } = await start(t, host, line);
  await printed('stdout', 'a\n');
  await outage(() => {
    first.write('b', { atMs });
    host.taskLogs.own.add('t2', 'shop_web').write('c');
  });
  await printed('stdout', 'c\n');
  first.write('d');
  await printed('stdout', 'd\n');
  t.is(output.stdout, 'a\nb\nc\nd\n');
});

test('Delivered skips only what was printed, by the clock of each source', (t) => {
  const delivered = new Delivered();
  const skipped = (...records: (readonly [string, string, number])[]) =>
    records.map((record) => delivered.skip(...record));
  t.deepEqual(skipped(['a', '7', 2], ['a', '8', 3], ['b', '1', 1]), [0, 0, 0]);
  delivered.rewind('5');
  // The second record was cut off by the outage.
  t.deepEqual(skipped(['a', '7', 2], ['a', '8', 9], ['b', '1', 1], ['b', '2', 1]), [2, 3, 1, 0]);
  t.deepEqual(skipped(['new', '4', 1], ['new', '5', 1]), [1, 0]);
  t.deepEqual(skipped(['b', '0', 1]), [0], 'a clock can be set back');
  delivered.rewind('5');
  t.deepEqual(skipped(['a', '8', 9], ['a', '8', 1]), [9, 0]);
});
