import test from 'ava';
import { type RunnerDeps, TaskRunner } from '../../../../agent/cluster/task/runner.ts';
import { awaitsNextRun } from '../../../../agent/containers/runtime/run-record.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { Secret, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { taskStateName } from '../../../../shared/model/service/task-state.ts';
import { taskReason } from '../../../../shared/reasons/read.ts';
import { settle } from '../../../support/manual-clock.ts';
import { setUp, stopped, wanted } from './runner-set-up.ts';

const ID = 'container1';
type Fields = Parameters<typeof wanted>[0];

/** Starts a task that restarts in place, and returns once it is running. */
async function running(fields: Fields = {}, extra: Partial<RunnerDeps> = {}) {
  const parts = setUp();
  const { runtime, clock, reports } = parts;
  runtime.now = () => clock.now() + 1;
  const task = wanted({ restartsInPlace: true, ...fields });
  const deps = { ...parts.deps, bootId: 'first', ...extra };
  let runner = new TaskRunner(deps, task, undefined);
  await settle();
  reports.length = 0;
  runtime.log.length = 0;
  return {
    ...parts,
    task,
    runner: () => runner,
    /** Returns the run and the state of each status since the last call. */
    seen: () =>
      reports.splice(0).map(({ restarts = 0, state }) => `${restarts} ${taskStateName(state)}`),
    async crash(exitCode = 1) {
      runtime.end(ID, exitCode);
      await settle();
    },
    async wait(delayMs: number) {
      await clock.advance(delayMs);
      await settle();
    },
    async update(change: Partial<Task>, drainWaitsFor?: string) {
      runner.update({ ...task, ...change }, drainWaitsFor);
      await settle();
    },
    /** Replaces the agent. If `exitCode` is given, the process exits in between. */
    async adopt(next: Partial<RunnerDeps>, exitCode?: number, change: Partial<Task> = {}) {
      runner.close();
      if (exitCode !== undefined) runtime.end(ID, exitCode);
      await settle();
      runner = new TaskRunner({ ...deps, ...next }, { ...task, ...change }, await runtime.get(ID));
      await settle();
    },
  };
}

const withPolicy = (restart: object): Fields => ({
  spec: { container: { image: 'web:1' }, restart },
});

test('a crashed task starts the same container again, in a new network namespace', async (t) => {
  const { crash, wait, seen, reports, runtime, dataPlane } = await running();
  await crash(3);
  t.deepEqual(taskReason(reports[0]), { code: 'restarting', seconds: 0.1 });
  t.like(reports[0]?.exits?.statuses, [{ state: TaskState.FAILED, container: { exitCode: 3 } }]);
  t.is(reports[0]?.restartDelayMs, 100);
  t.deepEqual(seen(), ['1 ready']);
  t.deepEqual(dataPlane.log, ['attach', 'detach', 'attach']);
  t.is((await runtime.get(ID))?.config.runs?.restarts, 1);
  await wait(100);
  t.is(reports.at(-1)?.exits?.statuses.length, 1);
  t.deepEqual(seen(), ['1 starting', '1 running']);
  t.deepEqual(runtime.log, ['start']);
});

test('a network namespace without sockets is kept, unless the container can reconfigure it', async (t) => {
  for (const capabilityAdd of [[], ['CAP_NET_ADMIN']]) {
    const fields = { spec: { container: { image: 'web:1', capabilityAdd } } };
    const { crash, dataPlane } = await running(fields, { clearSockets: async () => true });
    await crash();
    t.is(dataPlane.log.includes('detach'), capabilityAdd.length > 0);
  }
});

test('a status has the last five exits, and the last one says that no attempt is left', async (t) => {
  const { crash, wait, reports, runtime } = await running(withPolicy({ maxAttempts: 7 }));
  for (let run = 0; run < 8; run += 1) {
    await crash();
    await wait(30_000);
  }
  const last = reports.at(-1);
  t.like(last, { state: TaskState.FAILED, restarts: 7, isExhausted: true });
  t.deepEqual(
    last?.exits?.statuses.map(({ restarts }) => restarts),
    [2, 3, 4, 5, 6],
  );
  t.deepEqual((await runtime.list()).map(awaitsNextRun), [false]);
});

test('a task that is stopped during its restart delay reports SHUTDOWN and detaches', async (t) => {
  const { crash, wait, update, task, seen, runtime, dataPlane } = await running();
  await crash();
  await update(stopped(task));
  await wait(100);
  t.deepEqual(seen(), ['1 ready', '1 shutdown']);
  t.is(dataPlane.log.at(-1), 'detach');
  t.deepEqual(runtime.log, []);
});

test('a failed restart is one more run, and only a removed container ends the task', async (t) => {
  const { crash, wait, seen, reports, runtime } = await running();
  runtime.failStart = new ShoalError('invalid-argument', 'no bind source');
  await crash();
  await wait(100);
  t.is(reports.at(-1)?.exits?.statuses[1]?.err, 'no bind source');
  t.deepEqual(seen(), ['1 ready', '1 starting', '2 ready']);
  await runtime.remove(ID);
  await wait(1000);
  t.is(reports.at(-1)?.err, 'cannot restart its container: it was removed');
  t.deepEqual(seen(), ['2 failed']);
});

test('a container whose first start fails ends its task', async (t) => {
  const { deps, runtime, states } = setUp();
  runtime.failStart = new ShoalError('invalid-argument', 'no such program');
  new TaskRunner(deps, wanted({ restartsInPlace: true }), undefined);
  await settle();
  t.is(states().at(-1), 'failed');
});

test('a container is not restarted on an outdated copy of its volume', async (t) => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const volumeCopies = { use: () => Promise.reject(), restartProblem: async () => 'outdated' };
  const fields = { spec: { container: { image: 'web:1', mounts } } };
  const { crash, wait, reports, runtime } = await running(fields, { volumeCopies });
  await crash();
  await wait(100);
  t.like(reports.at(-1), {
    state: TaskState.FAILED,
    err: 'cannot restart its container: outdated',
  });
  t.deepEqual(runtime.log, []);
});

test('a restart request drains and restarts a task, even with the condition "none"', async (t) => {
  const { update, seen, reports, runtime } = await running(withPolicy({ condition: 'none' }));
  const restartRequest = { restarts: 1, isHeld: false };
  await update({ restartRequest }, '');
  t.deepEqual(runtime.log, []);
  await update({ restartRequest });
  t.is(reports.at(-1)?.exits?.statuses[0]?.state, TaskState.SHUTDOWN);
  t.deepEqual(seen(), ['1 ready', '1 starting', '1 running']);
  t.deepEqual(runtime.log, ['kill 15', 'start']);
});

test('a restart request ends the restart delay', async (t) => {
  const { crash, update, seen } = await running();
  await crash();
  await update({ restartRequest: { restarts: 2, isHeld: false } });
  t.deepEqual(seen(), ['1 ready', '2 ready', '2 starting', '2 running']);
});

for (const admission of ['confirmed', 'leaderless'] as const)
  test(`a held task is admitted after a reboot: ${admission}`, async (t) => {
    const { update, adopt, seen, reports } = await running(withPolicy({ condition: 'none' }));
    const held = { restartRequest: { restarts: 1, isHeld: true } };
    await update(held);
    t.is(taskReason(reports.at(-1))?.code, 'restart-held');
    await adopt({ bootId: 'second', untilAdmitted: async () => admission }, undefined, held);
    t.is(seen().at(-1), admission === 'confirmed' ? '1 ready' : '1 running');
    if (admission === 'leaderless') return;
    await update({ restartRequest: { restarts: 1, isHeld: false } });
    t.is(seen().at(-1), '1 running');
  });

test('a restarted agent continues a restart delay, and reports the exit only once', async (t) => {
  const { crash, wait, adopt, reports, runtime } = await running(withPolicy({ delayNs: 5e9 }));
  await crash();
  await wait(3000);
  await adopt({ untilAdmitted: () => Promise.reject(new Error('the host has not rebooted')) });
  await wait(1990);
  t.deepEqual(runtime.log, []);
  await wait(20);
  t.deepEqual(runtime.log, ['start']);
  t.like(reports.at(-1), {
    state: TaskState.RUNNING,
    restarts: 1,
    exits: { statuses: { length: 1 } },
  });
});

test('after a power loss, a task waits for its admission and for its secrets', async (t) => {
  const secret = Secret.fromPartial({ id: 's', spec: { data: Buffer.from('key') } });
  const container = { image: 'web:1', secrets: [{ secretId: 's', secretName: 's' }] };
  const { adopt, wait, reports, runtime } = await running(
    { spec: { container } },
    { secret: () => secret },
  );
  const admission = Promise.withResolvers<'confirmed'>();
  let available: Secret | undefined;
  const next = {
    bootId: 'second',
    untilAdmitted: () => admission.promise,
    secret: () => available,
  };
  await adopt(next, 137);
  await wait(60_000);
  t.deepEqual(taskReason(reports.at(-1)), { code: 'restarting', seconds: 0 });
  t.like(reports.at(-1)?.exits?.statuses, [{ state: TaskState.SHUTDOWN, err: '' }]);
  admission.resolve('confirmed');
  await settle();
  t.regex(reports.at(-1)?.err ?? '', /secret s has not been delivered/);
  available = secret;
  await wait(200);
  t.deepEqual(runtime.log, ['restore key', 'start']);
  t.is((await runtime.get(ID))?.config.bootId, 'second');
});

test('a task that is not restarted names the power loss that has ended it', async (t) => {
  const spec = { container: { image: 'web:1' }, restart: { condition: 'none' } };
  const { adopt, reports } = await running({ spec });
  await adopt({ bootId: 'second' }, 137);
  t.like(reports.at(-1), {
    state: TaskState.FAILED,
    err: 'task: non-zero exit (137): its host went down',
  });
});

test('a container that a power loss can have damaged is not restarted', async (t) => {
  const { adopt, reports, runtime } = await running({ restartsInPlace: false });
  await adopt({ bootId: 'second' }, 137, { restartsInPlace: true });
  t.is(taskReason(reports.at(-1))?.code, 'cannot-restart');
  t.deepEqual(runtime.log, []);
});

test('a running task can begin to restart in place, and never reports an earlier run than the managers have', async (t) => {
  const { update, crash, task, seen } = await running({ restartsInPlace: false });
  await update({ restartsInPlace: true, status: task.status && { ...task.status, restarts: 4 } });
  await crash();
  t.deepEqual(seen(), ['4 running', '5 ready']);
});

test('a task reports its files from its third failure, and when its host shuts down', async (t) => {
  const { crash, wait, reports, runner } = await running({}, { hasFiles: async () => true });
  const found = [];
  for (const delayMs of [100, 1000, 5000]) {
    await crash();
    found.push(reports.at(-1)?.hasFiles);
    await wait(delayMs);
  }
  t.deepEqual([...found, reports.at(-1)?.hasFiles], [undefined, undefined, true, undefined]);
  t.true(await runner().reportHostShutdown(new AbortController().signal));
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true, hasFiles: true });
  t.is(taskReason(reports.at(-1))?.code, 'host-shutdown');
});

test('a task that was replaced while its node was down reports the files of its container', async (t) => {
  for (const wasGivenUp of [true, false]) {
    const { update, crash, reports } = await running({}, { hasFiles: async () => true });
    await update({ desiredState: TaskState.SHUTDOWN, wasGivenUp });
    await crash(0);
    t.like(reports.at(-1), { state: TaskState.SHUTDOWN, hasFiles: wasGivenUp || undefined });
  }
});

test('a restart fetches the secrets of drivers again, and only a crash goes without them', async (t) => {
  const secret = Secret.fromPartial({ id: 's', spec: { driver: { name: 'vault' } } });
  const container = { image: 'web:1', secrets: [{ secretId: 's', secretName: 's' }] };
  let value: string | undefined = 'first';
  const get = async () => {
    if (value === undefined) throw new ShoalError('unavailable', 'no manager is available');
    return Buffer.from(value);
  };
  const { crash, wait, update, task, runtime } = await running(
    { spec: { container } },
    { secret: () => secret, driverSecrets: { get } },
  );
  const callsWithin = async (durationMs: number) => {
    for (let waitedMs = 0; waitedMs < durationMs; waitedMs += 500) await wait(500);
    return runtime.log.splice(0).filter((call) => /^(start|restore)/.test(call));
  };
  value = 'second';
  await crash();
  t.deepEqual(await callsWithin(500), ['restore second', 'start']);
  value = undefined;
  await crash();
  t.deepEqual(await callsWithin(4_000), ['start']);
  const restartRequest = { restarts: 3, isHeld: false };
  await update({ restartRequest, specVersion: task.specVersion + 1 });
  await crash(0);
  t.deepEqual(await callsWithin(10_000), []);
  value = 'third';
  t.deepEqual(await callsWithin(11_000), ['restore third', 'start']);
});

test('the exit that "docker restart" causes is no failure', async (t) => {
  const { crash, reports, runner } = await running();
  runner().expectRestart();
  await crash(143);
  t.like(reports[0]?.exits?.statuses, [{ state: TaskState.SHUTDOWN, err: '' }]);
});
