// Tests `shoal alert sink` and the messages of a cluster through the loss of its leader. A real ntfy server runs on h3.

import { execFile, spawn } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { TEST_CACHE } from '../support/programs.ts';
import { type Output, TestCluster, until } from './support/cluster.ts';

const DEPLOY = join(import.meta.dirname, '../../deploy');
const NTFY = join(TEST_CACHE, 'ntfy/usr/bin/ntfy');
const TOPIC = 'tOpIc0nlyInTheSecret';

const cluster = new TestCluster('e2e-alrt');
const serverUrl = () => `http://${cluster.host(3).address}:8090`;

test.before(async () => {
  await cluster.up(3, 3);
  const h3 = cluster.host(3);
  const config = join(h3.socket, '../ntfy.yml');
  await writeFile(
    config,
    `listen-http: ${new URL(serverUrl()).host}\nvisitor-request-limit-burst: 10000\n`,
  );
  // The server exits with the host.
  const exec = ['exec', '--name', cluster.name, '--host', h3.name, '--'];
  spawn(`${DEPLOY}/local-cluster`, [...exec, NTFY, 'serve', '--config', config], {
    stdio: 'ignore',
  }).unref();
  await until(
    'ntfy responds',
    async () => (await cluster.fetchFrom(h3, `${serverUrl()}/v1/health`)) !== undefined,
  );
});
test.after.always(() => (process.env.KEEP ? undefined : cluster.down()));

/** Runs `shoal alert sink` against h2. */
function alertSink(command: string, input = ''): Promise<Output> {
  const args = ['-H', `unix://${cluster.host(2).socket}`, 'alert', 'sink', ...command.split(' ')];
  return new Promise((resolve) => {
    const child = execFile(`${DEPLOY}/shoal`, args, (_, stdout, stderr) =>
      resolve({ code: child.exitCode ?? -1, stdout, stderr }),
    );
    child.stdin?.end(input);
  });
}

async function messages(): Promise<{ title: string; message: string }[]> {
  const text = await cluster.fetchFrom(cluster.host(3), `${serverUrl()}/${TOPIC}/json?poll=1`);
  return text ? text.split('\n').map((line) => JSON.parse(line)) : [];
}

const headings = async () =>
  (await messages()).flatMap(({ message }) => message.match(/^(ALERT|RESOLVED) .*/gm) ?? []);
const received = (...wanted: string[]) =>
  until(wanted.join(', '), async () => {
    const all = await headings();
    return wanted.every((heading) => all.includes(heading));
  });
const files = async () =>
  `${await cluster.ok(cluster.host(2), 'config ls -q')}${await cluster.ok(cluster.host(2), 'secret ls -q')}`;

test.serial('a sink that cannot be used is not added, and the error omits its URL', async (t) => {
  for (const [command, input, code, error] of [
    [
      'add slack',
      `https://127.0.0.1:9/${TOPIC}`,
      1,
      /test message failed: 127.0.0.1:9: .*ECONNREFUSED.*\nThe sink was not added/,
    ],
    ['add heartbeat', `${serverUrl()}/${TOPIC}/none`, 1, /test message failed: .* status 404/],
    ['add heartbeat --previews', '', 2, /--previews does not apply to heartbeat/],
    ['add ntfy --min-severity high', '', 2, /--min-severity must be one of critical/],
    ['add discord', TOPIC, 1, /invalid URL/],
    [`add slack https://127.0.0.1:9/${TOPIC}`, '', 2, /do not pass the URL as an argument/],
    [
      'add email --smtp smtp://127.0.0.1:9 --from a@a.test --to b@a.test --to c@a.test --username a',
      TOPIC,
      1,
      /ECONNREFUSED/,
    ],
  ] as const) {
    const output = await alertSink(command, input);
    t.like(output, { code, stdout: '' }, command);
    t.regex(output.stderr, error);
    t.false(output.stderr.includes(TOPIC));
  }
  t.is(await files(), '');
});

test.serial('one command adds a sink and sends a test message', async (t) => {
  t.like(await alertSink('add ntfy ops', `${serverUrl()}/${TOPIC}\n`), { code: 0, stderr: '' });
  t.like(await messages(), [{ title: 'Test message' }]);
  t.regex((await alertSink('add ntfy ops')).stderr, /already exists/);
  t.regex((await alertSink('ls')).stdout, /^ops +ntfy +critical,warning *$/m);
});

test.serial(
  'each alert begins and ends with one message, although the leader is lost',
  async (t) => {
    const [h1, h2] = [cluster.host(1), cluster.host(2)];
    t.is(await cluster.leader(h2), h1);
    await cluster.create(
      h2,
      'web',
      '--detach --restart-condition none --constraint node.hostname==h2 --entrypoint false',
    );
    await received('ALERT Crash loop: web');
    // The leader records a message as soon as ntfy responds. It must not be killed before that write is committed.
    await cluster.writeConfig(h2, 'later');
    await cluster.local('kill', '--host', h1.name);
    await received('ALERT Node down: h1', 'ALERT Quorum at risk');
    await cluster.local('start', '--host', h1.name);
    await cluster.ok(h2, 'service rm web');
    const alerts = ['Crash loop: web', 'Node down: h1', 'Quorum at risk'];
    const expected = ['ALERT', 'RESOLVED'].flatMap((state) =>
      alerts.map((alert) => `${state} ${alert}`),
    );
    await received(...expected);
    t.deepEqual((await headings()).sort(), expected);
    await cluster.ok(h2, 'config rm later');
  },
);

test.serial('the leader requests a heartbeat URL', async (t) => {
  // ntfy publishes a message for each GET request of this URL.
  const topic = `${serverUrl()}/${TOPIC}-beat`;
  t.like(await alertSink('add heartbeat', `${topic}/trigger`), { code: 0, stderr: '' });
  await until('a heartbeat arrives in addition to the test', async () => {
    const text = await cluster.fetchFrom(cluster.host(3), `${topic}/json?poll=1`);
    return (text ?? '').split('\n').length >= 2;
  });
  t.like(await alertSink('rm heartbeat'), { code: 0 });
});

test.serial('the URL is in no log or output, and rm removes its secret', async (t) => {
  const h2 = cluster.host(2);
  const texts = [
    await cluster.ok(h2, 'config inspect --pretty ops'),
    await cluster.ok(h2, 'secret inspect alert-sink-ops.url'),
    await cluster.shoal(h2, 'audit'),
    ...(await Promise.all(
      [1, 2, 3].map((i) => readFile(join(cluster.host(i).socket, '../shoald.log'), 'utf8')),
    )),
  ];
  t.false(texts.some((text) => text.includes(TOPIC)));
  t.like(await alertSink('test ops'), { code: 0 });
  t.like(await alertSink('rm ops'), { code: 0, stdout: 'ops\n' });
  t.is(await files(), '');
});
