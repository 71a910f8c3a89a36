import test from 'ava';
import { isContent, parseLocation, resolveDestination } from '../../../cli/task/copy-locations.ts';
import { parseForward } from '../../../cli/task/port-forward.ts';
import { chooseTask, parseTaskReference } from '../../../cli/task/task-reference.ts';
import type { NodeJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { partialFake } from '../../support/partial-fake.ts';

const ID = 'a'.repeat(25);
const nodes = ['h1', 'db.example'].map((Hostname, i) =>
  partialFake<NodeJson>({
    ID: `n${i + 1}`,
    Description: partialFake({ Hostname }),
  }),
);

const task = (ID: string, Slot: number | undefined, State: string, at: number, NodeID = 'n1') =>
  ({
    ...{ ID, NodeID, ...(Slot && { Slot }) },
    Status: {
      State,
      Timestamp: new Date(at).toISOString(),
      ContainerStatus: { ContainerID: State === 'pending' ? '' : `c-${ID}` },
    },
  }) as TaskJson;

const REPLICATED = [
  task('old', 1, 'shutdown', 1),
  task('ten', 10, 'running', 2),
  task('new', 1, 'running', 3),
  task(ID, 2, 'failed', 4),
  task('newer', 2, 'failed', 5),
  task('wait', 3, 'pending', 6),
];
const GLOBAL = [task('g1', undefined, 'running', 1), task('g2', undefined, 'running', 1, 'n2')];

for (const [text, tasks, chosen] of [
  ['web', REPLICATED, 'c-new web.1'],
  ['web.10', REPLICATED, 'c-ten web.10'],
  ['web.2', REPLICATED, 'c-newer web.2'],
  [`web.2.${ID}`, REPLICATED, `c-${ID} web.2`],
  ['web.h1', GLOBAL, 'c-g1 web.h1'],
  ['web.db.example', GLOBAL, 'c-g2 web.db.example'],
  ['web.n2', GLOBAL, 'c-g2 web.db.example'],
  ['web.3', REPLICATED, /^web.3 has no container yet: the task is pending$/],
  ['web.7', REPLICATED, /^task web.7 not found: use web.1, web.10$/],
  ['web', [], /^task web not found: the service has no running tasks$/],
] as const) {
  test(`"${text}" among ${tasks.length} tasks resolves to ${chosen}`, (t) => {
    const choose = () => chooseTask(parseTaskReference(text), tasks, nodes);
    if (chosen instanceof RegExp) t.throws(choose, { message: chosen });
    else t.is(Object.values(choose()).join(' '), chosen);
  });
}

test('parseForward() parses port pairs', (t) => {
  t.deepEqual(parseForward('8080:80'), { local: 8080, remote: 80 });
  t.deepEqual(parseForward(':80'), { local: 0, remote: 80 });
  t.deepEqual(parseForward('80'), { local: 80, remote: 80 });
  for (const wrong of ['', ':', 'a:80', '80:', '1:2:3', '70000:80', '80:70000', '80:0', '-1:80']) {
    t.throws(() => parseForward(wrong), {
      message: /invalid port mapping ".*": expected LOCAL:REMOTE/,
    });
  }
});

test('parseLocation() distinguishes task paths from local paths', (t) => {
  t.deepEqual(parseLocation('web.1:/etc/hosts'), {
    kind: 'task',
    task: 'web.1',
    path: '/etc/hosts',
  });
  t.deepEqual(parseLocation('web:etc'), { kind: 'task', task: 'web', path: '/etc' });
  t.deepEqual(parseLocation('-'), { kind: 'tar' });
  for (const path of ['/a:b', './a:b', 'a/b:c', 'file', '..']) {
    t.deepEqual(parseLocation(path), { kind: 'local', path });
  }
  t.throws(() => parseLocation('web:'), { message: /has no path/ });
});

test('parseLocation() treats a drive letter as a local path only on Windows', (t) => {
  for (const path of ['C:\\app', 'c:/app'])
    t.deepEqual(parseLocation(path, true), { kind: 'local', path });
  t.like(parseLocation('c:/app'), { kind: 'task', task: 'c' });
  t.like(parseLocation('db:/app', true), { kind: 'task', task: 'db' });
});

const FOLDER = { mode: 2 ** 31 + 0o755, linkTarget: '' };
const FILE = { mode: 0o644, linkTarget: '' };
for (const [path, there, source, wanted] of [
  ['/www', FOLDER, 'page', '/www page'],
  ['/www', FOLDER, 'dir/.', '/www '],
  ['/www/page', FILE, 'new', '/www page'],
  ['/www/new', undefined, 'page', '/www new'],
  ['/new', undefined, 'dir/', '/ new'],
  ['/new/', undefined, 'dir/', '/ new'],
  ['/new/', undefined, 'page', /no such directory/],
  ['/www/page', FILE, 'dir/', /the destination is a file/],
] as const) {
  test(`copying ${source} to ${path} creates ${wanted}`, (t) => {
    const [name = ''] = source.split('/');
    const from = { name, isDirectory: source.includes('/'), isContent: isContent(source) };
    const arrive = () => resolveDestination(path, there, from);
    if (wanted instanceof RegExp) t.throws(arrive, { message: wanted });
    else t.is(`${arrive().directory} ${arrive().name}`, wanted);
  });
}
