// Rotates the password of a modeled database in a simulated cluster, with failures at each step.
import test from 'ava';
import { databaseAccounts } from '../../../../manager/operations/passwords/plan.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { TaskState, VolumeReplacement } from '../../../../shared/gen/shoal/v1/objects.ts';
import { UpdateStackValuesRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import {
  TASK_COMMAND_PATH,
  taskCommandJson,
  taskCommandResultJson,
} from '../../../../shared/model/container/task-command.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

function stack(password: string, webImage = 'web', replicas = 1) {
  const update = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };
  const mounts = [
    {
      type: 'volume',
      source: replicas > 1 ? 'shop_data{{.Task.Slot}}' : 'shop_data',
      target: '/data',
    },
  ];
  const container = { env: [`POSTGRES_PASSWORD=${password}`], mounts };
  const mode = { $case: 'replicated', value: { replicas } } as const;
  return [
    spec('db', 'postgres:17', { update, rollback: update, mode, task: { container } }),
    spec('web', webImage, { task: { container: { env: [`PGPASSWORD=${password}`] } } }),
  ];
}

/** `response` decides about a request after the database has applied it. */
const database = () => ({
  password: 'first',
  requests: 0,
  exitCode: 0,
  response: () => Promise.resolve(),
});

async function start(replicas = 1) {
  const world = await StackFixture.start();
  /** Each replica has its own data. */
  const [db, second] = [database(), database()];
  const other = world.cluster.backups.ports.getFromNode;
  const getFromNode: NodeGet = async (node, path, signal, method, body) => {
    if (path !== TASK_COMMAND_PATH) return other(node, path, signal, method, body);
    const text = Buffer.concat(await Array.fromAsync(body?.() ?? [])).toString();
    const { input, containerId } = taskCommandJson.decode(JSON.parse(text), '');
    const [next = '', ...logins] = input.split('\n');
    const own = world.store.get('task', containerId)?.slot === 2 ? second : db;
    const exitCode = own.exitCode || (logins.includes(own.password) ? 0 : 1);
    own.requests++;
    if (exitCode === 0) own.password = next;
    await own.response();
    async function* chunks() {
      yield JSON.stringify(
        taskCommandResultJson.encode({ exitCode, output: `ERROR near ${next}` }),
      );
    }
    return { status: 200, chunks: chunks() };
  };
  Object.assign(world.cluster.backups.ports, { getFromNode });
  const set = (value: string, rotated: string[] = []) => {
    const request = { stack: STACK, set: { variables: { DB: value }, rotated } };
    return world.client.callReleases((api) =>
      api.updateValues(UpdateStackValuesRequest.fromPartial(request)),
    );
  };
  const passwords = () => [
    db.password,
    ...['db', 'web'].map((key) => world.service(key)?.spec?.task?.container?.env[0]?.split('=')[1]),
  ];
  const until = (what: string, holds: () => boolean) => world.cluster.until(what, holds, 90_000);
  const state = () => databaseAccounts(world.store, STACK)[0]?.state;
  await set('first');
  await world.deploy(stack('first', 'web', replicas));
  return { world, db, second, set, passwords, until, state };
}

test('the database gets a rotated password with the release, and before any service', async (t) => {
  const { world, db, set, passwords } = await start();
  await set('second', ['DB']);
  await world.deploy(stack('first', 'web:2'));
  t.is(db.requests, 0);
  db.response = async () => void t.deepEqual(passwords(), ['second', 'first', 'first']);
  t.is((await world.deploy(stack('second'))).state, 'deployed');
  t.deepEqual([db.requests, ...passwords()], [1, 'second', 'second', 'second']);
});

test('a password that was never rotated is left to the user', async (t) => {
  const { world, db, set } = await start();
  await set('second');
  t.is((await world.deploy(stack('second'))).state, 'deployed');
  t.is(db.requests, 0);
});

test('a release fails before any change if the database refuses, and shows no password', async (t) => {
  const { world, db, set, passwords } = await start();
  await set('second', ['DB']);
  db.exitCode = 1;
  await world.deploy(stack('second'), { atomic: true });
  t.is(
    world.history().find(({ number }) => number === 2)?.message,
    'cannot change the password of user postgres in shop_db: ERROR near ***',
  );
  t.deepEqual(passwords(), ['first', 'first', 'first']);
});

test('a release waits for a database that is starting, but not forever', async (t) => {
  const { world, db, set, passwords, until, state } = await start();
  await set('second', ['DB']);
  db.exitCode = 75;
  await world.submit(stack('second'), { atomic: false });
  t.regex((await world.untilEnded(90_000)).message, /does not accept connections/);
  db.exitCode = 0;
  await until('the earlier password to be confirmed', () => state() === 'set');
  t.deepEqual(passwords(), ['first', 'first', 'first']);
});

test('the undo of a failed rotation returns the database and all services to the earlier password', async (t) => {
  const { world, set, passwords, until, state } = await start();
  await set('second', ['DB']);
  t.is((await world.deploy(stack('second', 'bad'), { atomic: true })).kind, 'undo');
  await until('the earlier password', () => state() === 'set');
  t.deepEqual(passwords(), ['first', 'first', 'first']);
});

test('a cancellation reverses a change whose result was lost', async (t) => {
  const { world, db, set, passwords, until, state } = await start();
  await set('second', ['DB']);
  db.response = () => Promise.reject(new Error('the connection was closed'));
  await world.submit(stack('second'));
  await until('the change', () => db.password === 'second');
  await world.api().cancel({ stack: STACK });
  db.response = () => Promise.resolve();
  await until('the reversal', () => state() === 'set');
  t.deepEqual(passwords(), ['first', 'first', 'first']);
});

for (const [problem, exitCode] of [
  ['refuses', 1],
  ['does not respond', 75],
] as const)
  for (const failing of [0, 1])
    test(`all replicas keep the earlier password if replica ${failing + 1} ${problem}`, async (t) => {
      const { world, db, second, set, passwords, until } = await start(2);
      await set('second', ['DB']);
      const [broken, working] = failing === 0 ? [db, second] : [second, db];
      broken.exitCode = exitCode;
      await world.submit(stack('second', 'web', 2), { atomic: false });
      t.is((await world.untilEnded(90_000)).state, 'failed');
      await until('the reversal', () => working.requests > 0 && working.password === 'first');
      t.deepEqual([second.password, ...passwords()], ['first', 'first', 'first', 'first']);
    });

test('a replica that stops during a rotation gets the password once it runs again', async (t) => {
  const { world, db, second, set, until } = await start(2);
  await set('second', ['DB']);
  second.exitCode = 75;
  await world.submit(stack('second', 'web', 2));
  await until('the first attempt', () => second.requests > 0);
  // The replacement of the task needs some seconds to start.
  const { behaviorOf } = world.cluster;
  world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), pullMs: 10_000 });
  const task = world.ready('db').find(({ slot }) => slot === 2);
  if (task)
    world.cluster.commit('test', [
      updateAction('task', { ...task, desiredState: TaskState.SHUTDOWN }),
    ]);
  second.exitCode = 0;
  t.is((await world.untilEnded(90_000)).state, 'deployed');
  t.deepEqual([db.password, second.password], ['second', 'second']);
});

test('a new leader completes a rotation', async (t) => {
  const { world, db, set, passwords, until } = await start();
  await set('second', ['DB']);
  db.response = () => Promise.reject(new Error('the connection was closed'));
  await world.submit(stack('second'));
  await until('the change', () => db.password === 'second');
  world.cluster.changeLeader();
  db.response = () => Promise.resolve();
  await until('the release', () => world.history()[0]?.state === 'deployed');
  t.deepEqual(passwords(), ['second', 'second', 'second']);
});

test('restored data gets the current password once, by way of a former one', async (t) => {
  const { world, db, set, until, state } = await start();
  await set('second');
  await world.deploy(stack('second'));
  const cluster = world.store.cluster();
  const volumes = [{ volume: 'shop_data', backup: 'monday' }];
  const restore = VolumeReplacement.fromPartial({
    id: 'r',
    phase: 'done',
    startedAtMs: 1,
    volumes,
  });
  if (cluster)
    world.cluster.commit('test', [
      updateAction('cluster', { ...cluster, volumeReplacements: [restore] }),
    ]);
  t.is(state(), 'pending');
  await until('the change', () => state() === 'set');
  await world.deploy(stack('second', 'web:2'));
  t.deepEqual([db.requests, db.password], [1, 'second']);
});
