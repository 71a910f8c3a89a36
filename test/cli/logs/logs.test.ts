// Runs `shoal logs` against the API with the real control plane and the log files of two nodes.

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { selectLogs } from '../../../cli/logs/io/selection.ts';
import { taskLineFormatter } from '../../../cli/logs/task-lines.ts';
import { safeJson } from '../../../cli/terminal/safe-text.ts';
import { ref } from '../../../docs/generate/openapi/schema.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import type { TaskLogEntryJson, TaskLogLineJson } from '../../../shared/docker/api/task-logs.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { violations } from '../../docs/generate/openapi/violations.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { http } from '../../support/engine-http.ts';
import { until } from '../../support/until.ts';

const START_MS = Date.parse('2026-01-02T03:04:05Z');

async function twoNodes(t: ExecutionContext, imagePort = 7947) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  await host.writer.write(
    Array.from(host.store.all('node'), (node) =>
      updateAction('node', {
        ...node,
        description: node.description && { ...node.description, imagePort },
      }),
    ),
  );
  const address = `unix://${host.socketPath}`;
  const engine = new Engine(address);
  const create = async (Name: string, Labels: Record<string, string>, LogDriver?: object) => {
    const TaskTemplate = { ContainerSpec: { Image: 'web:1' }, LogDriver };
    const spec = { Name, Labels, Mode: { Replicated: { Replicas: 0 } }, TaskTemplate };
    return (await engine.post<{ ID: string }>('/services/create', spec)).ID;
  };
  const { own, far } = host.taskLogs;
  const web = own.add('task1', 'shop_web', {
    serviceId: await create('shop_web', { [STACK_LABEL]: 'shop' }),
  });
  web.write('a', { atMs: START_MS });
  far.add('task2', 'shop_old', { untilMs: START_MS + 1000 }).write('b', { atMs: START_MS + 1000 });
  web.write('c\x1b[2J', { atMs: START_MS + 2000, stream: 'stderr' });
  writeFileSync(`${host.folder}/compose.yaml`, 'name: shop\nservices: {web: {image: web}}\n');
  const shoal = (line: string) =>
    promisify(execFile)(process.execPath, [CLI, '--host', address, ...line.split(' ')], {
      cwd: host.folder,
    });
  /** Returns the first letters of the lines, or the status of an error. */
  const select = async (query: string) => {
    const { status, body } = await http(host.socketPath, 'GET', `/logs?${query}`);
    return status === 200 ? (`${body}`.match(/(?<="Text":")./g) ?? []).join('') : status;
  };
  return { host, own, far, engine, create, shoal, select };
}

test("logs merges a project's stack by time, including a removed service", async (t) => {
  const { shoal } = await twoNodes(t);
  t.deepEqual((await shoal('logs -t')).stdout.split('\n'), [
    '2026-01-02T03:04:05.000000000Z web.1.task1@h1 | a',
    '2026-01-02T03:04:06.000000000Z old.1.task2@h2 | b',
    '2026-01-02T03:04:07.000000000Z web.1.task1@h1 | c',
    '',
  ]);
  const { stdout, stderr } = await shoal('logs web --grep C -i --format json');
  t.is(stderr, '');
  t.like(JSON.parse(stdout) as TaskLogLineJson, {
    Node: 'h1',
    Service: 'shop_web',
    Stream: 'stderr',
    Text: 'c\x1b[2J',
  });
  t.deepEqual(violations(ref('TaskLogLine'), JSON.parse(stdout)), []);
});

test('logs -v omits the matching lines, and --since accepts days', async (t) => {
  const { shoal } = await twoNodes(t);
  const days = Math.ceil((Date.now() - START_MS) / 86_400_000);
  t.is((await shoal(`logs --no-log-prefix -v b --since ${days}d1h`)).stdout, 'a\nc\n');
  t.is((await shoal(`logs --since ${days - 1.5}d`)).stdout, '');
});

test('logs fails for a name that has neither a service nor lines', async (t) => {
  const { shoal } = await twoNodes(t);
  await t.throwsAsync(shoal('logs wbe'), { code: 1, message: /service shop_wbe not found/ });
  t.regex((await shoal('logs old')).stdout, /\| b\n$/);
});

test('logs fails for an ID that has neither a task nor lines', async (t) => {
  const { host, engine, shoal } = await twoNodes(t);
  for (const line of ['logs --task wrong', 'logs web --task wrong'])
    await t.throwsAsync(shoal(line), { code: 1, message: /task wrong not found/ });
  t.regex((await shoal('logs --task task2')).stdout, /\| b\n$/);

  const TaskTemplate = { ContainerSpec: { Image: 'web:1' } };
  await engine.post('/services/create', { Name: 'silent', TaskTemplate });
  const { id } = await until('a task', async () => [...host.store.all('task')][0]);
  const { stdout, stderr } = await shoal(`logs --task ${id.slice(0, 6)}`);
  t.deepEqual([stdout, stderr], ['', '']);
});

test('logs prints what it can read, and fails if a node is missing', async (t) => {
  const { shoal } = await twoNodes(t, 0);
  const failure = await t.throwsAsync<Error & { stdout: string }>(shoal('logs --no-log-prefix'), {
    code: 1,
    message: /cannot read the logs of node h2: the node is down/,
  });
  t.is(failure.stdout, 'a\nc\n');
});

test('parameters select lines, and invalid ones are rejected', async (t) => {
  const { host, own, select, create } = await twoNodes(t);
  own.add('oneoff', 'shop_web', { slot: 'run' }).write('dump', { atMs: START_MS });
  for (const [query, expected] of [
    ['stack=shop&tail=2', 'bc'],
    ['stack=shop&tail=0', ''],
    ['stack=shop&tail=1&grep=a|b', 'b'],
    ['stack=shop&since=2026-01-02T03:04:06Z', 'bc'],
    ['stack=shop&until=2026-01-02T03:04:06Z', 'ab'],
    ['stack=shop&exclude=b', 'ac'],
    ['stack=shop&tail=1&exclude=^C&ignoreCase=1', 'b'],
    ['stack=shop&grep=a|b&exclude=a', 'b'],
    ['stack=shop&exclude=[&fixed=1', 'ab'],
    ['stack=shop&exclude=[', 400],
    ['stack=shop&node=h2', 'b'],
    ['stack=blog&service=shop_web', ''],
    ['service=shop_old&service=shop_web', 'abc'],
    ['task=task2', 'b'],
    ['task=oneoff', ''],
    ['', 400],
    ['task=', 400],
    ['stack=shop&grep=(', 400],
    ['stack=shop&grep=(a)%5C1', 400],
    [`stack=shop&grep=${'a'.repeat(1025)}`, 400],
    ['stack=shop&since=1m&until=2m', 400],
    ['stack=shop&follow=1&until=1m', 400],
    ['stack=shop&node=h9', 404],
  ] as const) {
    t.is(await select(query), expected, query);
  }
  await create('quiet', {}, { Name: 'none' });
  t.regex(
    `${(await http(host.socketPath, 'GET', '/logs?service=quiet')).body}`,
    /quiet discards its output/,
  );
});

test('a scope applies to the current labels of a service, or to the recorded ones once it is removed', async (t) => {
  const { host, own, far, create, select } = await twoNodes(t);
  const [mine, theirs] = [{ team: 'a' }, { team: 'b' }];
  for (const [text, serviceId, serviceLabels] of [
    ['1', await create('app_gained', mine), theirs],
    ['2', await create('app_lost', theirs), mine],
    ['3', 'removed1', mine],
    ['4', 'removed2', theirs],
  ] as const) {
    for (const node of [own, far])
      node
        .add(`t${text}`, 'app_x', { serviceId, serviceLabels })
        .write(text, { atMs: START_MS + Number(text) });
  }
  const readAs = (prefixes: string[], labels: string[]) => {
    host.accessLogReader = { ...SOCKET_CALLER, role: 'viewer', scope: [{ prefixes, labels }] };
    return select('task=t');
  };
  t.is(await readAs([], ['team=a']), '1133');
  t.is(await readAs(['shop_'], []), 'abc');
  t.is(await readAs(['nothing_'], []), '');
});

test('a viewer finds no stored value in the logs, and cannot search for one', async (t) => {
  const { host, own, far, engine } = await twoNodes(t);
  await engine.post('/stacks/shop/values', { Variables: { DB_PASSWORD: 'hunter22' } });
  for (const [index, node] of [own, far].entries()) {
    const log = node.add(`leak${index}`, 'shop_gone');
    log.write(`${index} has no password`, { atMs: START_MS + index });
    log.write(`${index} has the password hunter22`, { atMs: START_MS + 10 + index });
  }
  const read = async (query: string) => {
    const { body } = await http(host.socketPath, 'GET', `/logs?task=leak&${query}`);
    return `${body}`.match(/(?<="Text":")[^"]*/g) ?? [];
  };
  t.deepEqual(await read('tail=1'), ['1 has the password hunter22']);
  host.accessLogReader = { ...SOCKET_CALLER, role: 'viewer' };
  t.deepEqual(await read('tail=2'), ['0 has the password ***', '1 has the password ***']);
  t.deepEqual(await read('grep=hunt'), []);
  t.deepEqual(await read('grep=password&tail=1'), ['1 has no password']);
});

test('selectLogs() prefers exact names, unless the flags select a stack', async (t) => {
  const { engine, create } = await twoNodes(t);
  await create('web', {});
  const selected = async (flags: object, names: string[], tasks: string[] = []) =>
    (await selectLogs(engine, flags, names, tasks)).parameters.join(' ');
  t.is(await selected({}, ['web']), 'service,web');
  t.is(await selected({ stack: 'shop' }, ['web', 'shop_old']), 'service,shop_web service,shop_old');
  t.is(await selected({}, [], ['abc']), 'task,abc');
});

test("a task's text cannot control the terminal, and keeps its colors only on one", (t) => {
  const Text = '\x1b[31mred\x1b]0;title\x07\x1b[2J\tx\ry\x9b\x1bc';
  const entry = { Text } as TaskLogEntryJson;
  const style = { nameOf: String, hasPrefix: false, hasTimestamps: false };
  t.is(taskLineFormatter({ ...style, hasColors: true })(entry), '\x1b[31mred\tx?y??c\x1b[0m');
  t.is(taskLineFormatter({ ...style, hasColors: false })(entry), 'red\tx?y??c');
  const json = safeJson(JSON.stringify(entry));
  t.notRegex(json, /\p{Cc}/u);
  t.deepEqual(JSON.parse(json), entry);
});
