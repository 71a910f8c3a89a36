// Tests `shoal exec` against a manager's API, with tasks on the same host and on another. The commands run as local
// processes.

import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { promisify } from 'node:util';
import anyTest, { type TestFn } from 'ava';
import { ShoalError } from '../../shared/errors.ts';
import { until } from '../e2e/support/cluster.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';

const test = anyTest as TestFn<{ host: EngineHost; far: string }>;

test.before(async (t) => {
  const host = await EngineHost.start();
  const create = await host.docker([
    ...[
      'service',
      'create',
      '-d',
      '--no-resolve-image',
      '--name',
      'web',
      '--replicas',
      '2',
      'web:1',
    ],
  ]);
  if (create.code !== 0) throw new Error(create.stderr);
  const far = await until('a task on the other host', async () => {
    const [container] = host.farRuntime.containers.values();
    return container?.config.name.split('.')[1];
  });
  t.context = { host, far: `web.${far}` };
});
test.after.always((t) => t.context.host?.close());

function start({ socketPath }: EngineHost, ...args: string[]) {
  return spawn(process.execPath, [CLI, '--host', `unix://${socketPath}`, 'exec', ...args]);
}

async function run(host: EngineHost, args: readonly string[], input?: Uint8Array) {
  const child = start(host, ...args);
  const output: Buffer[] = [];
  let stderr = '';
  child.stdout.on('data', (data: Buffer) => output.push(data));
  child.stderr.on('data', (data: Buffer) => {
    stderr += data;
  });
  child.stdin.on('error', () => undefined); // A command can exit before it reads all input.
  child.stdin.end(input);
  const code = await new Promise((resolve) => child.once('close', resolve));
  return { code, stdout: Buffer.concat(output), stderr };
}

test("exec passes through the command's stdout, stderr and exit code", async (t) => {
  const { host, far } = t.context;
  const ran = await run(host, [far, 'sh', '-c', 'echo out; echo err >&2; exit 7']);
  t.deepEqual({ ...ran, stdout: `${ran.stdout}` }, { code: 7, stdout: 'out\n', stderr: 'err\n' });
});

test('exec delivers binary input intact, followed by EOF', async (t) => {
  const { host, far } = t.context;
  const bytes = randomBytes(2_000_000);
  const { code, stdout } = await run(host, ['-i', far, 'cat'], bytes);
  t.is(code, 0);
  t.true(stdout.equals(bytes));
});

test('exec -T passes its input on, and returns the exit code', async (t) => {
  const { host, far } = t.context;
  const bytes = randomBytes(8_000_000);
  const args = ['-T', '--index', far.slice(-1), 'web', 'sh', '-c', 'cat; exit 5'];
  const { code, stdout, stderr } = await run(host, args, bytes);
  t.deepEqual([code, stderr, stdout.equals(bytes)], [5, '', true]);
});

test('exec reports redirected input that it ignores, and leaves that input unread', async (t) => {
  const { host, far } = t.context;
  const exec = `"$0" "$1" --host unix://${host.socketPath} exec ${far} true`;
  const script = `echo piped | { ${exec}; cat; }; ${exec} <"$1"; ${exec} </dev/null`;
  const { stdout, stderr } = await promisify(execFile)('sh', ['-c', script, process.execPath, CLI]);
  t.is(stdout, 'piped\n');
  t.regex(stderr, /^(shoal: ignoring the redirected standard input: .* add -T\n){2}$/);
});

test('exec returns the output and exit code of a command that reads only part of its input', async (t) => {
  const { host, far } = t.context;
  const near = far === 'web.1' ? 'web.2' : 'web.1';
  for (const task of [far, near]) {
    const command = ['sh', '-c', 'head -c 1; seq 100000; exit 3'];
    const { code, stdout, stderr } = await run(
      host,
      ['-i', task, ...command],
      Buffer.alloc(20_000_000, 'a'),
    );
    t.deepEqual([code, stderr, stdout.length], [3, '', 588_896], task);
  }
});

test('exec forwards Ctrl-C to the command', async (t) => {
  const { host, far } = t.context;
  const child = start(
    host,
    far,
    'sh',
    '-c',
    'trap "echo caught; exit 9" INT; echo ready; while :; do sleep 0.1; done',
  );
  const ended = new Promise((resolve) => child.once('close', resolve));
  let said = '';
  child.stdout.on('data', (data) => {
    if (said === '') child.kill('SIGINT');
    said += data;
  });
  t.is(await ended, 9);
  t.is(said, 'ready\ncaught\n');
});

test('exec rejects an unknown task or a missing terminal with a one-line error', async (t) => {
  const { host, far } = t.context;
  t.like(await run(host, ['web.9', 'true']), {
    code: 1,
    stderr: 'shoal: task web.9 not found: use web.1, web.2\n',
  });
  t.like(await run(host, ['-it', far, 'sh']), {
    code: 1,
    stderr: 'shoal: standard input is not a terminal: omit --tty\n',
  });
});

test('exec finds tasks without a leader, and reports the missing leader if a lookup fails', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const args = ['service', 'create', '-d', '--no-resolve-image', '--name', 'db', 'db:1'];
  t.is((await host.docker(args)).code, 0);
  await until(
    'a container',
    async () => host.runtime.containers.size + host.farRuntime.containers.size,
  );
  host.consensus.barrierError = new ShoalError('unavailable', 'no leader');
  t.like(await run(host, ['db', 'true']), { code: 0, stderr: '' });
  t.regex((await run(host, ['other', 'true'])).stderr, /no leader/);
});

test('exec exits silently when the reader of its output closes the pipe, as head does', async (t) => {
  const child = start(t.context.host, t.context.far, 'head', '-c', '50000000', '/dev/zero');
  let stderr = '';
  child.stderr.on('data', (data: Buffer) => {
    stderr += data;
  });
  child.stdout.once('data', () => child.stdout.destroy());
  const [code] = await once(child, 'close');
  t.deepEqual({ code, stderr }, { code: 141, stderr: '' });
});
