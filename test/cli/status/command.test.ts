// Runs `shoal status` and the other readers of the list of problems against the API with the real control plane.

import { execFile } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import type { Status } from '../../../cli/status/status.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import type { FindingJson } from '../../../shared/docker/api/extensions.ts';
import { ShoalError } from '../../../shared/errors.ts';
import {
  BackupSchedule,
  BackupStatus,
  ClusterSpec,
  Task,
  TaskState,
  TaskStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { storeProblem } from '../../support/stored-problems.ts';
import { until } from '../../support/until.ts';

const CLUSTER = { id: 'c', name: 'default' };

const AS_TERMINAL = [
  '--import',
  'data:text/javascript,process.stdout.isTTY=process.stderr.isTTY=true',
];

const shoal = (socketPath: string, ...args: string[]) => execute([], {}, socketPath, args);

function execute(options: string[], variables: object, socketPath: string, args: string[]) {
  const env = { ...process.env, TERM: 'xterm', NO_COLOR: '', ...variables };
  return new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
    const all = [...options, CLI, '--host', `unix://${socketPath}`, ...args];
    execFile(process.execPath, all, { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

/** Starts a host whose stack `shop` has a running service with a route. */
async function start(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const engine = new Engine(`unix://${host.socketPath}`);
  const { ID: id } = await engine.post<{ ID: string }>('/services/create', {
    Name: 'shop_web',
    Labels: { 'com.docker.stack.namespace': 'shop', 'shoal.http.host': 'shop.test' },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  await until('a running task', async () => host.store.taskCounts(id, undefined).running === 1);
  const run = (...args: string[]) => shoal(host.socketPath, ...args);
  return { host, engine, run, web: { id, name: 'shop_web', stack: 'shop' } };
}

test('status shows the cluster, and its exit code follows the list of problems', async (t) => {
  const { host, run, web } = await start(t);
  const healthy = await run('status');
  t.is(healthy.code, 0);
  t.regex(healthy.stdout, /^h1 +leader +ready +- /m);
  t.regex(healthy.stdout, /^shop +1\/1 +- +https:\/\/shop\.test$/m);
  t.regex(healthy.stdout, /^Health: no problems\n$/m);

  await storeProblem(host, 'route-errors', web, '9% fail');
  const warned = await run('status', '--format', 'json');
  t.is(warned.code, 3);
  t.like(JSON.parse(warned.stdout) as Status, {
    Health: 'warning',
    Stacks: [{ Name: 'shop', Health: 'warning', URLs: ['https://shop.test'] }],
    Problems: [{ Kind: 'route-errors' }],
  });

  await storeProblem(host, 'backup-failed', CLUSTER, 'no such \x1b[2Jdirectory\nHealth: fine');
  const failed = await run('status');
  t.is(failed.code, 4);
  t.regex(
    failed.stdout,
    /^CRITICAL +cluster: backup-failed, for .*\n +no such .*\n +-> run "shoal/m,
  );
  t.deepEqual(failed.stdout.match(/^Health.*/gm), ['Health: 1 critical problem, 1 warning']);
  t.false(failed.stdout.includes('\x1b'));
});

test('a terminal gets colors and only the project, and a script gets neither', async (t) => {
  const { host, run, web } = await start(t);
  await storeProblem(host, 'route-errors', web, 'hidden\x1b[8m');
  await storeProblem(host, 'route-down', { id: 'b', name: 'blog_web', stack: 'blog' }, 'it fails');
  const onTerminal = (variables: object, ...args: string[]) =>
    execute(AS_TERMINAL, variables, host.socketPath, ['status', '--stack', ...args]);
  const [colored, plain, all, piped] = await Promise.all([
    onTerminal({}, 'shop'),
    onTerminal({ NO_COLOR: '1' }, 'shop'),
    onTerminal({ TERM: 'dumb' }, 'shop', '--all'),
    run('status', '--stack', 'shop'),
  ]);
  t.deepEqual([colored.code, plain.code, all.code, piped.code], [4, 4, 4, 4]);
  t.true(colored.stdout.includes('\x1b[33m'));
  t.false(colored.stdout.includes('\x1b[8m'));
  const ageless = (text: string) => text.replaceAll(/, for .*/g, '');
  t.is(ageless(stripVTControlCharacters(colored.stdout)), ageless(plain.stdout));
  t.regex(
    plain.stdout,
    /^Health of shop: 1 warning\nElsewhere: 1 critical problem \(service blog/m,
  );
  t.notRegex(plain.stdout, /it fails|^STACK/m);
  t.is(ageless(all.stdout), ageless(piped.stdout));
  t.regex(piped.stdout, /^CRITICAL +service blog_web/m);

  const failures = await Promise.all([
    onTerminal({ NO_COLOR: '1' }, 'none'),
    run('status', '--stack', 'none'),
  ]);
  t.deepEqual(
    failures.map(({ stderr }) => stderr.split(' not found')[0]),
    ['Error: stack "none"', 'shoal: stack "none"'],
  );
});

/** Cuts the host off from the leader. Its task of `shop_web` waits, and its task of `blog_web` runs. */
function loseLeader(host: EngineHost) {
  const local = (stack: string, status: Partial<TaskStatus>) => ({
    task: Task.fromPartial({
      id: stack,
      serviceName: `${stack}_web`,
      serviceLabels: { 'com.docker.stack.namespace': stack },
      slot: 1,
      desiredState: TaskState.RUNNING,
    }),
    status: TaskStatus.fromPartial(status),
    hasRunner: true,
  });
  const tasks = [
    local('blog', { state: TaskState.RUNNING, healthy: true }),
    local('shop', { state: TaskState.READY, restarts: 2, err: 'it needs a secret' }),
  ];
  host.consensus.barrierError = new ShoalError('unavailable', 'no leader');
  const disconnectedAtMs = Date.now();
  host.observer = { ...host.observer, disconnectedAtMs, isLeaderless: true, tasks: () => tasks };
}

const inProject = ({ socketPath }: EngineHost, stack: string) =>
  execute(AS_TERMINAL, { NO_COLOR: '1' }, socketPath, ['status', '--stack', stack]);

test('without a leader, status shows the tasks of the host instead of stored counts', async (t) => {
  const { host, run, web } = await start(t);
  await storeProblem(host, 'route-errors', web, '9% fail');
  loseLeader(host);
  const [{ code, stdout }, json, project] = await Promise.all([
    run('status'),
    run('status', '--format', 'json'),
    inProject(host, 'shop'),
  ]);
  t.is(code, 5);
  t.regex(stdout, /^NO QUORUM/);
  t.regex(stdout, /^h1 +manager +disconnected +unknown /m);
  t.regex(stdout, /^shop +\?\/1 +unknown +https:\/\/shop\.test$/m);
  t.regex(stdout, /^shop_web\.1 +waiting +2 +it needs a secret\nblog_web\.1 +running +0/m);
  t.regex(stdout, /no-quorum.*9% fail \(last known state\).*^Health: unknown/ms);
  t.notRegex(stdout, /1\/1|keep running/);
  t.like(JSON.parse(json.stdout) as Status, {
    Host: { Tasks: [{ State: 'running' }, { State: 'waiting', Stack: 'shop' }] },
    Stacks: [{ RunningTasks: null, ExpectedTasks: 1 }],
    Operations: null,
  });
  t.regex(project.stdout, /^web +\?\/1 .*^shop_web\.1 +waiting/ms);
  t.notRegex(project.stdout, /blog/);
});

test('on a worker, status fails during a session, and otherwise shows its tasks', async (t) => {
  const { host, run } = await start(t);
  host.localStatus = { ...host.localStatus, isManager: false };
  const connected = await run('status');
  t.like(connected, { code: 1, stdout: '' });
  t.regex(connected.stderr, /not a swarm manager/);

  loseLeader(host);
  const [json, project, doctor] = await Promise.all([
    run('status', '--format', 'json'),
    inProject(host, 'shop'),
    run('doctor'),
  ]);
  t.deepEqual([json.code, project.code, doctor.code], [5, 5, 1]);
  t.like(JSON.parse(json.stdout) as Status, {
    Nodes: [{ Role: 'worker', State: 'disconnected' }],
    Stacks: null,
    Services: null,
    Problems: [{ Kind: 'no-quorum' }],
  });
  t.regex(project.stdout, /^shop_web\.1 +waiting +2 +it needs a secret$/m);
  t.notRegex(project.stdout, /blog|not deployed/);
  t.regex(doctor.stdout, /^PROBLEM +quorum +this node has no session/m);
});

test('doctor and route ls show the problems, but an unrelated one does not fail a new node', async (t) => {
  const { host, engine, run, web } = await start(t);
  await storeProblem(host, 'route-errors', web, '9% fail');
  t.regex((await run('route', 'ls')).stderr, /service shop_web: 9% fail\n +-> read "shoal service/);
  await storeProblem(host, 'backup-failed', CLUSTER, 'no such directory');
  const { code, stdout } = await run('doctor');
  t.is(code, 1);
  t.regex(stdout, /^PROBLEM +cluster +backup-failed: no such directory\n +-> run/);
  t.regex(stdout, /^warning +service +service shop_web: 9% fail$/m);
  const { Findings } = await engine.get<{ Findings: FindingJson[] }>('/doctor');
  t.deepEqual(
    Findings.filter(({ Level }) => Level !== 'ok'),
    [],
  );
});

test('backup status exits with 1 after a failed run, and while backups are overdue', async (t) => {
  const { host, run } = await start(t);
  const setStatus = async (status: Partial<BackupStatus>) => {
    const cluster = host.store.cluster();
    if (cluster === undefined) throw new Error('the host has no cluster');
    const backupSchedule = BackupSchedule.fromPartial({ schedule: '@daily', target: '/backups' });
    const spec = ClusterSpec.fromPartial({ ...cluster.spec, backupSchedule });
    const backupStatus = BackupStatus.fromPartial(status);
    await host.writer.write([updateAction('cluster', { ...cluster, spec, backupStatus })]);
  };
  await setStatus({ error: 'no such directory', failedAtMs: 1 });
  t.is((await run('backup', 'status')).code, 1);

  await setStatus({ run: { awaitedNode: '', pausedTaskIds: [] } });
  const running = await run('backup', 'status');
  t.is(running.code, 0);
  t.regex(running.stdout, /^next backup +running$/m);

  await storeProblem(host, 'backup-overdue', CLUSTER, 'it has not ended');
  const overdue = await run('backup', 'status');
  t.is(overdue.code, 1);
  t.regex(overdue.stdout, /^OVERDUE +it has not ended$/m);
});
