import test from 'ava';
import { type RunnerDeps, TaskRunner } from '../../../../agent/cluster/task/runner.ts';
import { eventedRuntime } from '../../../../agent/containers/events/evented-runtime.ts';
import { LocalEventBus } from '../../../../agent/containers/events/events.ts';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { type LocalVolumeUse, Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { taskReason } from '../../../../shared/reasons/read.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { settle } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { stateOf } from './fakes.ts';
import { setUp, stopped, wanted } from './runner-set-up.ts';

test('a task goes through its states to RUNNING, in order', async (t) => {
  const { deps, states, reports } = setUp();
  new TaskRunner(deps, wanted(), undefined);
  await settle();
  t.deepEqual(states(), ['accepted', 'preparing', 'ready', 'starting', 'running']);
  t.deepEqual(reports.at(-1)?.container, {
    containerId: 'container1',
    pid: 42,
    exitCode: 0,
    hostname: 'container1',
  });
  t.true(reports.at(-1)?.healthy);
});

test("the runtime reads a task's image while the networks are being attached", async (t) => {
  const { deps, runtime, images, dataPlane, clock, states } = setUp();
  const attached = Promise.withResolvers<void>();
  const { attach } = dataPlane;
  dataPlane.attach = async (...args) => {
    await attached.promise;
    return attach.apply(dataPlane, args);
  };
  const evented = eventedRuntime(deps.runtime, new LocalEventBus(clock));
  new TaskRunner({ ...deps, runtime: evented }, wanted(), undefined);
  await settle();
  t.deepEqual(runtime.prefetched, [images.image]);
  t.deepEqual(runtime.log, []);
  attached.resolve();
  await settle();
  t.is(states().at(-1), 'running');
});

test("steps that delay a task's start are reported with the reason", async (t) => {
  const { deps, reports, images, dataPlane, clock } = setUp();
  const pulled = Promise.withResolvers<void>();
  const { ensure } = images;
  images.ensure = async (...args) => {
    await pulled.promise;
    return ensure.apply(images, args);
  };
  const { attach } = dataPlane;
  let tries = 0;
  dataPlane.attach = async (...args) => {
    tries++;
    if (tries === 1) throw new ShoalError('unavailable', 'no route to the network');
    return attach.apply(dataPlane, args);
  };
  new TaskRunner(deps, wanted(), undefined);
  await settle();
  t.is(reports.at(-1)?.err, 'pulling image web:1; attaching networks: no route to the network');
  await clock.advance(6_000);
  t.is(reports.at(-1)?.err, 'pulling image web:1');
  pulled.resolve();
  await settle();
  t.is(reports.at(-1)?.state, TaskState.RUNNING);
  t.is(reports.at(-1)?.err, '');
});

test('a task with the desired state READY waits before it starts', async (t) => {
  const { deps, states, runtime } = setUp();
  const task = wanted({ desiredState: TaskState.READY });
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  t.deepEqual(states(), ['accepted', 'preparing', 'ready']);
  t.deepEqual(runtime.log, ['create']);
  runner.update({ ...task, desiredState: TaskState.RUNNING });
  await settle();
  t.is(states().at(-1), 'running');
});

test('a running task downloads the image of its successor, and reports the latest request', async (t) => {
  const { deps, reports, images, runtime } = setUp();
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  const pulls: { image: string; signal: AbortSignal; end(error?: Error): void }[] = [];
  deps.images.ensure = (image, _, signal) =>
    new Promise((resolve, reject) => {
      pulls.push({
        image,
        signal,
        end: (error) => (error ? reject(error) : resolve(images.image)),
      });
    });
  const request = async (image: string, requestedAtMs: number) => {
    runner.update({ ...task, nextImage: { image, registryAuth: '', requestedAtMs } });
    await settle();
  };
  const end = async (index: number, error?: Error) => {
    pulls[index]?.end(error);
    await settle();
    return reports.at(-1)?.nextImage;
  };
  await request('web:2', 1);
  await request('web:2', 1);
  await request('web:3', 2);
  t.deepEqual(
    pulls.map(({ image, signal }) => [image, signal.aborted]),
    [
      ['web:2', true],
      ['web:3', false],
    ],
  );
  t.is(await end(0), undefined);
  t.like(await end(1, new ShoalError('unavailable', 'no layer')), {
    requestedAtMs: 2,
    err: 'no layer',
  });
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true, err: '' });
  await request('web:3', 3);
  t.deepEqual(await end(2), { requestedAtMs: 3, err: '' });
  t.deepEqual(runtime.log, ['create', 'start']);
});

test('a task is COMPLETE after exit code 0, and FAILED with the code otherwise', async (t) => {
  for (const [code, oom, state, err] of [
    [0, false, 'complete', ''],
    [3, false, 'failed', 'task: non-zero exit (3)'],
    [137, true, 'failed', 'task: non-zero exit (137): out of memory'],
  ] as const) {
    const { deps, states, reports, runtime, dataPlane } = setUp();
    new TaskRunner(deps, wanted(), undefined);
    await settle();
    runtime.end(runtime.onlyId, code, oom);
    await settle();
    t.is(states().at(-1), state);
    t.is(reports.at(-1)?.err, err);
    t.is(reports.at(-1)?.container?.exitCode, code);
    t.is(dataPlane.log.at(-1), 'detach');
    t.false(runtime.log.includes('remove'), 'kept for its logs until the managers forget the task');
  }
});

test('a restart fails the task, so that the condition on-failure also replaces it', async (t) => {
  const { deps, reports, runtime } = setUp();
  const runner = new TaskRunner(deps, wanted(), undefined);
  await settle();
  runner.expectRestart();
  runtime.end(runtime.onlyId, 0, false);
  await settle();
  t.like(reports.at(-1), { state: TaskState.FAILED, err: 'task: stopped by "docker restart"' });
  t.throws(() => runner.expectRestart(), { message: /its task is not running/ });
});

test('a restart is rejected if the service would not replace the task', async (t) => {
  const task = wanted();
  const spec = task.spec && { ...task.spec, restart: { condition: 'none' } };
  const runner = new TaskRunner(setUp().deps, { ...task, spec }, undefined);
  await settle();
  t.throws(() => runner.expectRestart(), { message: /restart condition "none"/ });
});

const PORTS = [{ protocol: 'tcp', targetPort: 80 }];

test('a task is RUNNING immediately and becomes ready when it listens', async (t) => {
  const { deps, states, reports, clock, listening } = setUp();
  new TaskRunner(deps, wanted({ ports: PORTS }), undefined);
  await settle();
  t.deepEqual(states(), ['accepted', 'preparing', 'ready', 'starting', 'running']);
  t.like(reports.at(-1), {
    healthy: false,
    message: 'started: waiting for the container to listen on 80/tcp',
  });
  await clock.advance(1_500);
  t.is(states().length, 5);
  listening.add('80/tcp');
  await clock.advance(500);
  t.deepEqual(states().slice(4), ['running', 'running']);
  t.like(reports.at(-1), { healthy: true, message: 'started', silent: undefined });
});

test('a task on a network that never listens becomes ready after a short wait, marked as silent', async (t) => {
  const { deps, reports, clock } = setUp();
  const networks = [{ networkId: 'net', addresses: ['10.0.1.2/24'] }];
  new TaskRunner(deps, wanted({ networks }), undefined);
  await settle();
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: false });
  await clock.advance(3_300);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true, silent: true });
});

test('a task with the health check NONE is ready without waiting for its ports', async (t) => {
  const { deps, states, reports } = setUp();
  const spec = { container: { image: 'web:1', healthcheck: { test: ['NONE'] } } };
  new TaskRunner(deps, wanted({ ports: PORTS, spec }), undefined);
  await settle();
  t.is(states().at(-1), 'running');
  t.true(reports.at(-1)?.healthy);
});

test('a task that exits or is stopped before it listens becomes FAILED or SHUTDOWN', async (t) => {
  const ends = setUp();
  new TaskRunner(ends.deps, wanted({ ports: PORTS }), undefined);
  await settle();
  ends.runtime.end(ends.runtime.onlyId, 3, false);
  await settle();
  t.deepEqual(ends.states().slice(3), ['starting', 'running', 'failed']);

  const stops = setUp();
  const task = wanted({ ports: PORTS });
  const runner = new TaskRunner(stops.deps, task, undefined);
  await settle();
  runner.update(stopped(task));
  await settle();
  t.deepEqual(stops.states().slice(3), ['starting', 'running', 'shutdown']);
});

test('a stop sends the signal, and SIGKILL after the grace period', async (t) => {
  const { deps, states, reports, runtime, clock } = setUp();
  runtime.diesOf = new Set([9]);
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task));
  await settle();
  t.is(runtime.log.at(-1), 'kill 15');
  await clock.advance(1_999);
  t.is(reports.at(-1)?.message, 'started');
  await clock.advance(8_000);
  t.like(reports.at(-1), { state: TaskState.RUNNING, err: '' });
  t.deepEqual(taskReason(reports.at(-1)), { code: 'stop-slow', seconds: 10 });
  t.is(runtime.log.at(-1), 'kill 15');
  await clock.advance(1);
  t.is(runtime.log.at(-1), 'kill 9');
  t.is(states().at(-1), 'shutdown');
  t.is(reports.at(-1)?.err, 'killed at the end of its stop_grace_period of 10 s');
});

for (const [title, container, isIgnored, reason] of [
  [
    'a process without a handler for its stop signal is killed with a reason',
    { stopGracePeriodNs: 120e9 },
    true,
    { code: 'stop-killed', seconds: 120, isIgnored: true },
  ],
  ['SIGKILL as the stop signal has no reason', { stopSignal: 'SIGKILL' }, false, undefined],
  ['a grace period of zero has no reason', { stopGracePeriodNs: 0 }, false, undefined],
] as const) {
  test(`${title}, and is no error`, async (t) => {
    const { deps, reports, runtime, clock } = setUp();
    runtime.diesOf = new Set([9]);
    const task = wanted({ spec: { container: { image: 'web:1', ...container } } });
    const runner = new TaskRunner({ ...deps, ignoresSignal: () => isIgnored }, task, undefined);
    await settle();
    runner.update({ ...task, desiredState: TaskState.REMOVE });
    await settle();
    await clock.advance(119_999);
    t.is(runtime.log.includes('kill 9'), reason === undefined);
    if (reason) t.deepEqual(taskReason(reports.at(-1)), { ...reason, code: 'stop-slow' });
    await clock.advance(1);
    t.like(reports.at(-1), { state: TaskState.SHUTDOWN, err: '' });
    t.deepEqual(taskReason(reports.at(-1)), reason);
  });
}

test('REMOVE stops and removes the container', async (t) => {
  const { deps, runtime } = setUp();
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task, TaskState.REMOVE));
  await runner.done;
  t.is(runtime.log.at(-1), 'remove');
  t.is(runtime.lives.size, 0);
});

test("a task's volumes become removable only when its container is removed", async (t) => {
  const { deps, runtime, offered } = setUp();
  const mount = { type: 'volume', source: 'data', target: '/data' };
  const task = wanted({ spec: { container: { image: 'web:1', mounts: [mount] } } });
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  t.is(runtime.lives.size, 1);
  runner.update(stopped(task));
  await settle();
  t.deepEqual(offered, []);
  runner.remove();
  await runner.done;
  t.deepEqual(offered, ['data']);
});

test('a task gets the copy that it names, and a moved volume is not filled from the image', async (t) => {
  const { deps, runtime } = setUp();
  const mounts = ['data', 'cache'].map((source) => ({
    type: 'volume',
    source,
    target: `/${source}`,
  }));
  const task = wanted({
    spec: { container: { image: 'web:1', mounts } },
    localVolumes: { uses: [{ name: 'data', copyId: 'c2' }] },
  });
  const use = async ({ name, copyId }: LocalVolumeUse) => ({
    name,
    mountpoint: `/${copyId}`,
    wasMoved: true,
  });
  new TaskRunner({ ...deps, volumeCopies: { use } }, task, undefined);
  await settle();
  t.like((await runtime.list())[0]?.config.mounts, [
    { name: 'data', source: '/c2', noCopy: true },
    { name: 'cache', noCopy: false },
  ]);
});

test('a failed start waits for its volumes, releases them and removes the anonymous ones', async (t) => {
  const { deps, states, images, offered } = setUp();
  images.failure = new ShoalError('not-found', 'No such image: web:1');
  const created = Promise.withResolvers<void>();
  deps.volumes.ensure = async (name) => {
    await created.promise;
    return { name: name || 'random', mountpoint: '/volume' };
  };
  const mounts = ['data', ''].map((source) => ({ type: 'volume', source, target: `/v${source}` }));
  new TaskRunner(deps, wanted({ spec: { container: { image: 'web:1', mounts } } }), undefined);
  await settle();
  created.resolve();
  await settle();
  t.is(states().at(-1), 'rejected');
  t.deepEqual(
    ['data', 'random'].flatMap((name) => deps.volumeClaims.usersOf(name)),
    [],
  );
  t.deepEqual(offered, ['random']);
});

test('a failed start stops waiting for a network', async (t) => {
  const { deps, reports, images, dataPlane, clock } = setUp();
  images.failure = new ShoalError('not-found', 'No such image: web:1');
  dataPlane.attach = () => Promise.reject(new ShoalError('unavailable', 'no route to the network'));
  new TaskRunner(deps, wanted(), undefined);
  await settle();
  t.like(reports.at(-1), { state: TaskState.REJECTED, err: 'No such image: web:1' });
  t.is(clock.timers, 0);
});

test('a missing image rejects the task without starting anything', async (t) => {
  const { deps, states, reports, images, runtime } = setUp();
  images.failure = new ShoalError('not-found', 'No such image: web:1');
  new TaskRunner(deps, wanted(), undefined);
  await settle();
  t.is(states().at(-1), 'rejected');
  t.is(reports.at(-1)?.err, 'No such image: web:1');
  t.deepEqual(runtime.log, []);
});

test('a process that cannot start fails the task with the reason', async (t) => {
  const { deps, states, reports, runtime } = setUp();
  runtime.failStart = new ShoalError(
    'invalid-argument',
    'exec: "/nope": no such file or directory: unknown',
  );
  new TaskRunner(deps, wanted(), undefined);
  await settle();
  t.is(states().at(-1), 'failed');
  t.regex(reports.at(-1)?.err ?? '', /\/nope/);
});

test('a step that fails as unavailable is retried', async (t) => {
  const { deps, states, dataPlane, clock } = setUp();
  dataPlane.failures = [
    new ShoalError('unavailable', 'network not here yet'),
    new ShoalError('unavailable', 'still not'),
  ];
  new TaskRunner(deps, wanted(), undefined);
  await clock.advance(5_000);
  t.is(states().at(-1), 'running');
  t.deepEqual(dataPlane.log, ['attach', 'attach', 'attach']);
});

test('a task that is stopped while it is being prepared is SHUTDOWN, not REJECTED', async (t) => {
  const { deps, states, dataPlane, clock } = setUp();
  dataPlane.failures = Array.from(
    { length: 50 },
    () => new ShoalError('unavailable', 'no network'),
  );
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task));
  await clock.advance(1_000);
  t.is(states().at(-1), 'shutdown');
});

function existing(status: Container['state']['status'], exitCode = 0): Container {
  const config = containerConfig('true', {
    id: 'old',
    labels: { [TASK_ID_LABEL]: 'task' },
    imageId: 'x',
  });
  return {
    config,
    state: { ...stateOf(status), exitCode },
  };
}

test('a container that outlived the daemon is adopted instead of created again', async (t) => {
  const { deps, states, runtime } = setUp();
  runtime.put(existing('running'));
  new TaskRunner(deps, wanted(), existing('running'));
  await settle();
  t.deepEqual(states(), ['running']);
  t.deepEqual(runtime.log, []);
  runtime.end('old', 5);
  await settle();
  t.is(states().at(-1), 'failed');
});

test('a paused container of a task that the managers regard as ended is stopped', async (t) => {
  const { deps, runtime, clock } = setUp();
  runtime.put(existing('paused'));
  new TaskRunner(
    deps,
    stopped(wanted({ status: { state: TaskState.ORPHANED } })),
    existing('paused'),
  );
  await clock.advance(1_000);
  t.deepEqual(runtime.log, ['kill 15']);
});

test('a container in an unknown state is monitored once its process is known', async (t) => {
  const { deps, runtime, clock, reports } = setUp();
  const unknown = { ...existing('running'), state: { ...stateOf('running'), pid: 0 } };
  runtime.put(unknown);
  new TaskRunner(deps, wanted(), unknown);
  await clock.advance(5_000);
  t.deepEqual(reports, []);
  runtime.put(existing('running'));
  await clock.advance(1_000);
  t.like(reports, [{ healthy: true, container: { pid: 42 } }]);
});

test('a task that has lost its networks is withdrawn and fails', async (t) => {
  for (const isAdopted of [true, false]) {
    const { deps, runtime, dataPlane, clock, reports } = setUp();
    const container = isAdopted ? existing('running') : undefined;
    if (container) runtime.put(container);
    new TaskRunner(deps, wanted(), container);
    if (!isAdopted) await settle();
    const before = reports.length;
    dataPlane.broken.resolve('no namespace');
    await clock.advance(1_000);
    t.false(reports.slice(before).some(({ healthy }) => healthy));
    t.is(reports[before]?.state, TaskState.RUNNING);
    t.is(reports.at(-1)?.state, TaskState.FAILED);
    t.regex(reports.at(-1)?.err ?? '', /lost its networks: no namespace/);
  }
});

test('a container that was created but not started is reattached and started', async (t) => {
  const { deps, states, runtime, dataPlane } = setUp();
  runtime.put(existing('created'));
  new TaskRunner(deps, wanted(), existing('created'));
  await settle();
  t.is(states().at(-1), 'running');
  t.deepEqual(runtime.log, ['start']);
  t.deepEqual(dataPlane.log, ['attach']);
});

test('a draining task stops when the managers report that no host routes to it', async (t) => {
  const { deps, runtime, clock, states } = setUp();
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task), '');
  await clock.advance(1_500);
  t.is(runtime.log.at(-1), 'start', 'no signal yet');
  runner.update(stopped(task));
  await settle();
  t.is(runtime.log.at(-1), 'kill 15');
  t.is(states().at(-1), 'shutdown');
});

test('a draining task stops after a timeout if it is not released, and immediately if removed', async (t) => {
  for (const [what, afterMs] of [
    ['left', 65_000],
    ['removed', 0],
  ] as const) {
    const { deps, runtime, clock } = setUp();
    const task = wanted();
    const runner = new TaskRunner(deps, task, undefined);
    await settle();
    runner.update(stopped(task), '');
    await clock.advance(Math.max(0, afterMs - 1));
    t.is(runtime.log.at(-1), 'start');
    if (what === 'removed') runner.remove();
    else await clock.advance(1);
    await settle();
    t.true(runtime.log.includes('kill 15'));
  }
});

test('a task that drains for long reports the hosts that it waits for', async (t) => {
  const { deps, runtime, clock, reports } = setUp();
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task), '');
  await clock.advance(2_000);
  t.is(reports.at(-1)?.err, '');
  runner.update(stopped(task), 'h2');
  await clock.advance(10_000);
  t.like(reports.at(-1), {
    state: TaskState.RUNNING,
    healthy: true,
    err: 'cannot stop yet: h2 may still send connections to this task',
  });
  t.is(runtime.log.at(-1), 'start');
  runner.update(stopped(task));
  await settle();
  t.like(reports.at(-1), { state: TaskState.SHUTDOWN, err: '' });
});

test('a drained process is signaled once it has read its pending input, or after 2 s', async (t) => {
  for (const takesIt of [true, false]) {
    let isUnread = true;
    const { deps, runtime, clock } = setUp();
    const task = wanted();
    const runner = new TaskRunner(
      { ...deps, pendingInput: async () => (isUnread ? 'unread' : 'none') },
      task,
      undefined,
    );
    await settle();
    runner.update(stopped(task), '');
    await settle();
    runner.update(stopped(task));
    await clock.advance(1_900);
    t.is(runtime.log.at(-1), 'start');
    isUnread = !takesIt;
    await clock.advance(takesIt ? 50 : 150);
    t.true(runtime.log.includes('kill 15'));
  }
});

const ROUTE = { 'shoal.http.host': 'shop.test', 'shoal.http.port': '8080' };

test('unaccepted connections delay the stop signal for up to the grace period', async (t) => {
  for (const acceptsMs of [6_000, Number.POSITIVE_INFINITY]) {
    const { deps, runtime, clock } = setUp();
    const task = wanted();
    const startMs = clock.now();
    const pendingInput = async () => (clock.now() - startMs < acceptsMs ? 'unaccepted' : 'none');
    const runner = new TaskRunner({ ...deps, pendingInput }, task, undefined);
    await settle();
    runner.update(stopped(task), '');
    await settle();
    runner.update(stopped(task));
    await clock.advance(Math.min(acceptsMs, 10_000) - 100);
    t.is(runtime.log.at(-1), 'start');
    await clock.advance(400);
    t.true(runtime.log.includes('kill 15'));
  }
});

for (const callers of ['served by another task', 'held', 'refused']) {
  test(`an open connection delays the stop signal by 2 s unless new callers are refused: ${callers}`, async (t) => {
    const { deps, runtime, clock } = setUp();
    const task = wanted();
    const runner = new TaskRunner(
      {
        ...deps,
        pendingInput: async () => 'open',
        hasBackend: () => callers === 'served by another task',
        isHeld: () => callers === 'held',
      },
      task,
      undefined,
    );
    await settle();
    runner.update(stopped(task), '');
    await settle();
    runner.update(stopped(task));
    await clock.advance(1_900);
    t.is(runtime.log.includes('kill 15'), callers === 'refused');
    await clock.advance(150);
    t.true(runtime.log.includes('kill 15'));
  });
}

test('the status of a routed task follows its first response, also after the time limit', async (t) => {
  const { deps, reports, clock, listening } = setUp();
  listening.add('8080/tcp');
  const response = Promise.withResolvers<'responded'>();
  const checkPort = () => response.promise;
  new TaskRunner({ ...deps, checkPort }, wanted({ serviceLabels: ROUTE }), undefined);
  const last = () => [reports.at(-1)?.healthy, taskReason(reports.at(-1))?.code];
  await settle();
  await clock.advance(89_000);
  t.deepEqual(last(), [false, 'awaits-response']);
  await clock.advance(1_000);
  t.deepEqual(last(), [true, 'not-responding']);
  response.resolve('responded');
  await settle();
  t.deepEqual(last(), [true, undefined]);
  t.deepEqual(reports.at(-1)?.listeners, { ports: [8080], unresponsive: false });
});

for (const [name, requestMs, isAnnounced, hasBackend, signalMs, killMs] of [
  ['a request finishes before the stop signal', 6_000, true, true, 6_000, 40_000],
  ['a request also finishes if the drain was not announced', 6_000, false, true, 6_000, 40_000],
  ['a stream leaves the process time to shut down', 99_000, true, true, 40_000, 50_000],
  ['a stream does not make held requests time out', 99_000, true, false, 30_000, 40_000],
] as const) {
  test(name, async (t) => {
    const { deps, runtime, clock, listening } = setUp();
    listening.add('8080/tcp');
    const signals: number[] = [];
    const startMs = clock.now();
    const { kill } = runtime;
    runtime.kill = async (id, signal) => {
      signals.push(Math.round((clock.now() - startMs) / 1000) * 1000);
      if (signal === 9) await kill.call(runtime, id, signal);
    };
    const container = { image: 'web:1', stopGracePeriodNs: 40e9 };
    const task = wanted({ serviceLabels: ROUTE, spec: { container } });
    const pendingInput = async () => (clock.now() - startMs < requestMs ? 'proxied' : 'none');
    const runner = new TaskRunner(
      { ...deps, pendingInput, hasBackend: () => hasBackend },
      task,
      undefined,
    );
    await settle();
    if (isAnnounced) runner.update(stopped(task), '');
    await settle();
    runner.update(stopped(task));
    await clock.advance(60_000);
    t.deepEqual(signals, [signalMs, killMs]);
  });
}

test('a task reports the closed port of its route until it listens, however late', async (t) => {
  const { deps, clock, listening, reports } = setUp();
  new TaskRunner(deps, wanted({ serviceLabels: ROUTE }), undefined);
  await clock.advance(29_000);
  t.like(reports.at(-1), { healthy: false, err: '', closedPorts: { ports: [8080] } });
  await clock.advance(11_000);
  t.true(reports.at(-1)?.healthy);
  t.regex(
    reports.at(-1)?.err ?? '',
    /uses port 8080, but the container does not listen on any port/,
  );
  listening.add('8080/tcp');
  await clock.advance(1_000);
  t.like(reports.at(-1), { healthy: true, err: '', closedPorts: undefined });
});

test("a task checks its ports again when its route's port changes", async (t) => {
  const { deps, clock, listening, reports } = setUp();
  listening.add('8080/tcp');
  const runner = new TaskRunner(deps, wanted({ serviceLabels: ROUTE }), undefined);
  await clock.advance(6_000);
  runner.update(wanted({ serviceLabels: { ...ROUTE, 'shoal.http.port': '80' } }));
  await settle();
  t.regex(reports.at(-1)?.err ?? '', /uses port 80, but the container listens on port 8080/);
  runner.update(wanted({ serviceLabels: ROUTE }));
  await settle();
  t.like(reports.at(-1), { err: '', closedPorts: undefined });
});

test('a task reports a wrong target port until the port is corrected', async (t) => {
  const { deps, clock, listening, reports } = setUp();
  const publishing = (targetPort: number) => wanted({ ports: [{ targetPort, publishedPort: 81 }] });
  listening.add('3000/tcp');
  const runner = new TaskRunner(deps, publishing(80), undefined);
  await clock.advance(6_000);
  const closedTargets = { ports: [80], listensElsewhere: true };
  t.like(reports.at(-1), { closedTargets, closedPorts: undefined });
  t.regex(reports.at(-1)?.err ?? '', /port 80, but the container listens on port 3000/);
  runner.update(publishing(3000));
  await settle();
  t.like(reports.at(-1), { err: '', closedTargets: undefined });
});

test('a task that publishes a port and opens none reports it only in a Compose stack', async (t) => {
  for (const [serviceLabels, err] of [
    [{ 'shoal.lifecycle': 'compose' }, /does not listen on any port yet/],
    [{}, /^$/],
  ] as const) {
    const { deps, clock, reports } = setUp();
    new TaskRunner(deps, wanted({ serviceLabels, ports: [{ targetPort: 80 }] }), undefined);
    await clock.advance(40_000);
    t.regex(reports.at(-1)?.err ?? 'none', err);
  }
});

const withCheck = (healthcheck: object, serviceLabels = {}) =>
  wanted({
    serviceLabels,
    spec: {
      container: { image: 'web:1', healthcheck: { test: ['CMD', 'check'], ...healthcheck } },
    },
  });

test('a starting task is probed as soon as it listens, and those failures do not count', async (t) => {
  const { deps, runtime, clock, listening, reports, health } = setUp();
  runtime.execs = [1, 1, 1];
  new TaskRunner(deps, withCheck({ retries: 1 }, ROUTE), undefined);
  await clock.advance(4_000);
  t.is(runtime.execs.length, 3);
  listening.add('8080/tcp');
  await clock.advance(800);
  t.like(health.get(runtime.onlyId), { status: 'starting', failingStreak: 0 });
  await clock.advance(500);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true });
  runtime.execs = [0];
  await clock.advance(24_000);
  t.is(runtime.execs.length, 1, 'the early probes have ended');
});

test('early probes do not change when a task becomes unhealthy', async (t) => {
  const { deps, runtime, clock, states } = setUp();
  runtime.execs = new Array(100).fill(1);
  new TaskRunner(deps, withCheck({}), undefined);
  await clock.advance(89_900);
  t.is(states().at(-1), 'starting');
  await clock.advance(200);
  t.is(states().at(-1), 'failed');
});

const COMPOSE = { 'shoal.lifecycle': 'compose' };
const DATA = { type: 'volume', source: 'data', target: '/data' };

/** Returns a task that becomes unhealthy after one failed check. */
const database = (serviceLabels: Record<string, string> = COMPOSE, mount: object = DATA) =>
  wanted({
    serviceLabels,
    spec: {
      container: {
        image: 'web:1',
        mounts: [mount],
        healthcheck: { test: ['CMD', 'check'], intervalNs: 1e9, retries: 1 },
      },
    },
  });

test('a Compose task with data survives failing health checks until it has been healthy', async (t) => {
  const { deps, runtime, clock, reports } = setUp();
  runtime.execs = [1, 1, 1, 1, 0, 1];
  new TaskRunner(deps, database(), undefined);
  await clock.advance(4_500);
  t.is(reports.at(-1)?.state, TaskState.STARTING);
  t.regex(reports.at(-1)?.err ?? '', /health check fails.*initializing its data: exit 1$/);
  t.is(runtime.log.at(-1), 'start');
  await clock.advance(1_000);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true, err: '' });
  await clock.advance(1_000);
  t.like(reports.at(-1), { state: TaskState.FAILED, message: 'unhealthy' });
});

for (const [subject, task] of [
  ['a Swarm task with data', database({})],
  ['a Compose task with a read-only volume', database(COMPOSE, { ...DATA, readOnly: true })],
  ['a Compose task with a tmpfs', database(COMPOSE, { type: 'tmpfs', target: '/data' })],
] as const) {
  test(`a failing health check stops ${subject} that has not been healthy`, async (t) => {
    const { deps, runtime, clock, reports } = setUp();
    runtime.execs = [1];
    new TaskRunner(deps, task, undefined);
    await clock.advance(1_500);
    t.like(reports.at(-1), { state: TaskState.FAILED, message: 'unhealthy' });
  });
}

test('the stop of a task with data warns only if the task has not been healthy', async (t) => {
  const warning = 'stopped before it was healthy, so its volume at /data may be incomplete';
  for (const [code, err] of [
    [1, warning],
    [0, ''],
  ] as const) {
    const { deps, runtime, clock, reports } = setUp();
    runtime.execs = [code];
    const runner = new TaskRunner(deps, database(), undefined);
    await clock.advance(1_500);
    runner.update(stopped(database()));
    await clock.advance(5_000);
    t.like(reports.at(-1), { state: TaskState.SHUTDOWN, err });
  }
});

test('a restarted agent keeps an unhealthy task until it learns that the task has been healthy', async (t) => {
  const { deps, runtime, clock, reports } = setUp();
  const inState = (state: TaskState) => taskFixture({ ...database(), status: { state } });
  runtime.execs = new Array(10).fill(1);
  runtime.put(existing('running'));
  const runner = new TaskRunner(deps, inState(TaskState.ASSIGNED), existing('running'));
  await clock.advance(2_500);
  runner.update(inState(TaskState.STARTING));
  await clock.advance(2_000);
  t.deepEqual(runtime.log, []);
  runner.update(inState(TaskState.RUNNING));
  await settle();
  t.like(reports.at(-1), { state: TaskState.FAILED, message: 'unhealthy' });
});

test('a check with a start interval is not probed early', async (t) => {
  const { deps, clock, states } = setUp();
  new TaskRunner(deps, withCheck({ startPeriodNs: 60e9, startIntervalNs: 8e9 }), undefined);
  await clock.advance(7_900);
  t.is(states().at(-1), 'starting');
  await clock.advance(200);
  t.is(states().at(-1), 'running');
});

test('a process that exits while draining is not signaled', async (t) => {
  const { deps, runtime, states, reports } = setUp();
  const task = wanted();
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task), '');
  await settle();
  runtime.end(runtime.onlyId, 0);
  await settle();
  t.is(states().at(-1), 'shutdown');
  t.is(reports.at(-1)?.container?.exitCode, 0);
  t.false(runtime.log.includes('kill 15'));
});

/** Starts a task on a network whose third health check fails. */
async function sickTask() {
  const { deps, runtime, clock, changes, reports } = setUp();
  runtime.execs = [0, 0, 1];
  const healthcheck = { test: ['CMD', 'check'], intervalNs: 1e9, retries: 1 };
  const task = taskFixture({
    id: 'task',
    spec: { container: { image: 'web:1', healthcheck } },
    status: { state: TaskState.ASSIGNED },
    networks: [{ networkId: 'net', addresses: ['10.0.1.2/24'] }],
  });
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  return { runner, task, runtime, clock, changes, reports };
}

test('an unhealthy task is removed from the backends before it is stopped', async (t) => {
  const { runtime, clock, changes, reports } = await sickTask();
  await clock.advance(1_000);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true });
  await clock.advance(1_000);
  t.deepEqual(changes, ['container1 healthy'], 'once, not at each check');
  await clock.advance(1_000);
  t.deepEqual(changes, ['container1 healthy', 'container1 unhealthy']);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: false });
  t.is(runtime.log.at(-1), 'start', 'no signal yet');
  await clock.advance(300);
  t.is(runtime.log.at(-1), 'kill 15');
  t.like(reports.at(-1), {
    state: TaskState.FAILED,
    err: 'task: unhealthy container: exit 1',
  });
});

test('an unhealthy task is stopped as soon as all hosts have removed it', async (t) => {
  const { runner, task, runtime, clock } = await sickTask();
  for (let checks = 0; checks < 3; checks++) await clock.advance(1_000);
  runner.update(task, '');
  await clock.advance(50);
  t.is(runtime.log.at(-1), 'start', 'no signal yet');
  runner.update(task);
  await clock.advance(1);
  t.is(runtime.log.at(-1), 'kill 15');
});

test('stopping an unhealthy task does not wait for a slow host', async (t) => {
  const { runner, task, runtime, clock } = await sickTask();
  for (let checks = 0; checks < 3; checks++) await clock.advance(1_000);
  runner.update(task, '');
  await clock.advance(300);
  t.is(runtime.log.at(-1), 'kill 15');
});

test('the last five health check results are stored with the container', async (t) => {
  const { deps, runtime, clock, health } = setUp();
  runtime.execs = [1, 1, 1, 0, 0, 0, 1];
  const healthcheck = { test: ['CMD', 'check'], intervalNs: 1e9, retries: 4 };
  const task = taskFixture({
    id: 'task',
    spec: { container: { image: 'web:1', healthcheck } },
    status: { state: TaskState.ASSIGNED },
  });
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  const id = runtime.onlyId;
  t.like(health.get(id), { status: 'starting', failingStreak: 0, log: [] });
  await clock.advance(3_000);
  t.like(health.get(id), { status: 'starting', failingStreak: 3 });
  await clock.advance(4_000);
  t.like(health.get(id), { status: 'healthy', failingStreak: 1 });
  t.deepEqual(
    health.get(id)?.log.map(({ exitCode, output }) => [exitCode, output]),
    [1, 0, 0, 0, 1].map((code) => [code, `exit\n  ${code}\n`]),
  );
  runner.remove();
  await runner.done;
  t.is(health.get(id), undefined);
});

test('a container without a health check has no health status', async (t) => {
  const { deps, runtime, health } = setUp();
  new TaskRunner(deps, wanted(), undefined);
  await settle();
  t.is(health.get(runtime.onlyId), undefined);
});

test("the service's drain delay passes between the last new connection and the stop signal", async (t) => {
  for (const isRemoved of [false, true]) {
    const { deps, runtime, clock } = setUp();
    const task = wanted({ serviceLabels: { 'shoal.drain-delay': '5s' } });
    const runner = new TaskRunner(deps, task, undefined);
    await settle();
    runner.update(stopped(task), '');
    await clock.advance(100);
    runner.update(stopped(task));
    await clock.advance(4_999);
    t.is(runtime.log.at(-1), 'start');
    if (isRemoved) runner.remove();
    else await clock.advance(1);
    await settle();
    t.true(runtime.log.includes('kill 15'));
  }
});

test('a task that is not a backend stops immediately, regardless of the drain delay', async (t) => {
  const { deps, runtime } = setUp();
  const task = wanted({ serviceLabels: { 'shoal.drain-delay': '5s' } });
  const runner = new TaskRunner(deps, task, undefined);
  await settle();
  runner.update(stopped(task));
  await settle();
  t.is(runtime.log.at(-1), 'kill 15');
});

test('an adopted task still reports its host ports', async (t) => {
  const { deps, reports, runtime } = setUp();
  const { config, state } = existing('running');
  const container = {
    config: { ...config, ports: [{ protocol: 'tcp', target: 80, published: 39_429 }] },
    state,
  };
  runtime.put(container);
  new TaskRunner(deps, wanted(), container);
  await settle();
  t.like(reports.at(-1)?.ports, [{ targetPort: 80, publishedPort: 39_429, publishMode: 'host' }]);
});

const scenarios = fc.record({
  adopted: fc.constantFrom(undefined, undefined, 'created', 'running', 'exited'),
  desiredState: fc.constantFrom(
    TaskState.RUNNING,
    TaskState.RUNNING,
    TaskState.READY,
    TaskState.SHUTDOWN,
  ),
  fault: fc.constantFrom(
    'none',
    'none',
    'none',
    'pull',
    'network',
    'create',
    'start',
    'ignores SIGTERM',
  ),
  /** The exit codes of the health check, or null if the task has none. */
  probes: fc.option(fc.array(fc.constantFrom(0, 1), { maxLength: 3 }), { freq: 2 }),
  steps: fc.array(
    fc.oneof(
      fc.constantFrom(
        'run',
        'stop',
        'drain',
        'drain slowly',
        'exit 0',
        'exit 1',
        'listen',
        'remove',
      ),
      fc.constantFrom(0, 100, 1_000, 1_100, 4_000),
    ),
    { maxLength: 10 },
  ),
});
type Scenario = typeof scenarios extends fc.Arbitrary<infer T> ? T : never;

/** Runs a task through a scenario and then removes it. A step that is a number advances the clock. */
async function play({ adopted, desiredState, fault, probes, steps }: Scenario) {
  const host = setUp();
  const { deps, runtime, dataPlane, images, clock, listening } = host;
  const failure = new ShoalError('internal', 'injected');
  if (fault === 'pull') images.failure = failure;
  if (fault === 'network') dataPlane.failures = [new ShoalError('unavailable', 'not yet'), failure];
  if (fault === 'create') runtime.failCreate = failure;
  if (fault === 'start') runtime.failStart = failure;
  if (fault === 'ignores SIGTERM') runtime.diesOf = new Set([9]);
  runtime.execs = [...(probes ?? [])];
  const healthcheck = probes ? { test: ['CMD', 'check'], intervalNs: 1e9, retries: 1 } : undefined;
  const task = taskFixture({
    id: 'task',
    desiredState,
    spec: { container: { image: 'web:1', healthcheck } },
    status: { state: TaskState.ASSIGNED },
    networks: [{ networkId: 'net', addresses: ['10.0.1.2/24'] }],
  });
  const container = adopted && existing(adopted);
  if (container) runtime.put(container);
  if (adopted === 'exited') runtime.end('old', 0);
  const runner = new TaskRunner(deps, task, container);
  for (const step of steps) {
    const [current] = runtime.lives.values();
    const isRunning = current?.container.state.status === 'running';
    if (typeof step === 'number') await clock.advance(step);
    if (step === 'run') runner.update({ ...task, desiredState: TaskState.RUNNING });
    if (step === 'stop') runner.update(stopped(task));
    if (step === 'drain') runner.update(stopped(task), '');
    if (step === 'drain slowly') runner.update(stopped(task), 'h2');
    if (step === 'exit 0' && isRunning) runtime.end(runtime.onlyId, 0);
    if (step === 'exit 1' && isRunning) runtime.end(runtime.onlyId, 1);
    if (step === 'listen') listening.add('80/tcp');
    if (step === 'remove') runner.remove();
  }
  runner.remove();
  let isDone = false;
  void runner.done.then(() => {
    isDone = true;
  });
  await clock.advance(30_000);
  return { ...host, isDone };
}

test('in any scenario, the reported state never goes back and all resources are released', async (t) => {
  await fc.assert(
    fc.asyncProperty(scenarios, async (scenario) => {
      const { reports, runtime, dataPlane, clock, isDone } = await play(scenario);
      t.true(isDone);
      const states = reports.map(({ state }) => state);
      t.deepEqual(
        states,
        states.toSorted((a, b) => a - b),
      );
      t.is(states.filter(isTerminal).length, 1);
      const count = (call: string) => runtime.log.filter((each) => each === call).length;
      t.true(count('create') <= (scenario.adopted ? 0 : 1));
      t.true(count('start') <= 1);
      t.is(runtime.lives.size, 0);
      t.not(dataPlane.log.at(-1), 'attach');
      t.is(clock.timers, 0);
    }),
  );
});

test('a change of readiness has a later time than the previous status, even if the clock was set back', async (t) => {
  const { deps, reports, clock } = setUp();
  const networks = [{ networkId: 'net', addresses: ['10.0.1.2/24'] }];
  new TaskRunner(deps, wanted({ networks }), undefined);
  await settle();
  const unreadyMs = reports.at(-1)?.atMs ?? 0;
  clock.step(-3_600_000);
  await clock.advance(3_300);
  t.like(reports.at(-1), { healthy: true, atMs: unreadyMs + 1 });
});

test('a pre_start step that may have run fails instead of getting a second container', async (t) => {
  const { deps, reports, runtime } = setUp();
  new TaskRunner(deps, wanted({ preStart: { step: 1 } }), undefined);
  await settle();
  t.like(reports, [
    { state: TaskState.FAILED, err: 'its container was lost, so its result is unknown' },
  ]);
  t.deepEqual(runtime.log, []);
});

const VOLUME = '/volumes/data';

/** Starts a task whose image exposes a port, and whose health check passes at once. */
async function importing(
  task = database(),
  { isNew = true, exposedPorts = ['5432/tcp'], cmd = ['server'] } = {},
) {
  const parts = setUp();
  const { images, written, clock, runtime } = parts;
  images.image = { ...images.image, config: { ...images.image.config, exposedPorts, cmd } };
  if (!isNew) written.add(VOLUME);
  const runner = new TaskRunner(parts.deps, task, undefined);
  await clock.advance(1_500);
  written.add(VOLUME);
  const stopAndWait = async (durationMs: number, desiredState?: TaskState) => {
    runner.update(stopped(task, desiredState));
    await clock.advance(durationMs);
    return runtime.log.includes('kill 15');
  };
  return { ...parts, stopAndWait };
}

test('a planned stop waits until a healthy task with new data listens', async (t) => {
  const { reports, listening, stopAndWait } = await importing();
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true, importing: true });
  t.false(await stopAndWait(120_000));
  t.like(taskReason(reports.at(-1)), { code: 'awaits-import', ports: '5432/tcp' });
  listening.add('5432/tcp');
  t.true(await stopAndWait(1_100));
  t.like(reports.at(-1), { state: TaskState.SHUTDOWN, err: '', importing: undefined });
});

/** Returns a task with a volume and without a health check, whose command replaces that of its image. */
function worker(mount: object = DATA): Task {
  const task = database(COMPOSE, mount);
  const container = { ...task.spec?.container, args: ['worker'], healthcheck: undefined };
  return Task.fromPartial({ ...task, spec: { ...task.spec, container } });
}

test("a first task with another command awaits neither the image's port nor an import", async (t) => {
  const { reports, written, clock, stopAndWait } = await importing(worker());
  written.clear();
  await clock.advance(2_000);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true });
  t.false(reports.some((one) => one.importing || /5432/.test(one.message + one.err)));
  t.true(await stopAndWait(1_000));
});

test("a script with the directory of a database counts as the image's server", async (t) => {
  const { reports } = await importing(worker({ ...DATA, target: '/var/lib/mysql' }));
  t.like(reports.at(-1), { importing: true });
});

test('a task with another command that has written to its new data stops only once it listens', async (t) => {
  const { reports, listening, stopAndWait } = await importing(worker());
  t.false(await stopAndWait(120_000));
  t.like(reports.at(-1), { importing: true });
  listening.add('5432/tcp');
  t.true(await stopAndWait(2_000));
});

test('the wait for an import ends five minutes after the start', async (t) => {
  const { stopAndWait } = await importing();
  t.false(await stopAndWait(295_000));
  t.true(await stopAndWait(5_000));
});

for (const [args, waits] of [
  [['postgres'], true],
  [['postgres', '-c', 'listen_addresses='], false],
] as const) {
  test(`the import of "${args.join(' ')}" ${waits ? 'delays a stop while it writes' : 'ends after five minutes'}`, async (t) => {
    const task = database();
    const container = { ...task.spec?.container, args: [...args] };
    const { written, stopAndWait } = await importing(
      Task.fromPartial({ ...task, spec: { ...task.spec, container } }),
    );
    t.is(await stopAndWait(400_000), !waits);
    written.clear();
    t.true(await stopAndWait(62_000));
  });
}

test('the wait for an import ends if the task has written nothing after 30 s', async (t) => {
  const { written, stopAndWait } = await importing();
  written.clear();
  t.false(await stopAndWait(25_000));
  t.true(await stopAndWait(5_000));
});

test("another container's writes to a new volume delay a stop only if the task has a file open there", async (t) => {
  for (const files of [['/data/out.log'], ['/data/rows']]) {
    const { runtime, deps, stopAndWait } = await importing();
    const [own] = await runtime.list();
    if (own === undefined) throw new Error('the container is missing');
    runtime.put({ ...own, config: { ...own.config, id: 'other' } });
    Object.assign(runtime, { processes: async () => [42] });
    Object.assign(deps, { openFiles: async () => files });
    t.is(await stopAndWait(31_000), files[0] !== '/data/rows');
  }
});

test('a task that fails during its first writes reports the volume', async (t) => {
  for (const [exitCode, isWritten, listens, paths] of [
    [3, true, false, ['/data']],
    [0, true, false, undefined],
    [3, false, false, undefined],
    [3, true, true, undefined],
  ] as const) {
    const { runtime, reports, written, listening, clock } = await importing();
    if (!isWritten) written.clear();
    if (listens) listening.add('5432/tcp');
    await clock.advance(1_100);
    runtime.end(runtime.onlyId, exitCode);
    await clock.advance(1);
    t.like(reports.at(-1), { container: { exitCode }, incompleteData: paths && { paths } });
  }
});

test('a reboot reports incomplete data only if it has interrupted the first writes', async (t) => {
  for (const [exposedPorts, listens, paths] of [
    [['5432/tcp'], false, ['/data']],
    [['5432/tcp'], true, undefined],
    [[], false, undefined],
  ] as const) {
    const before = await importing(database(), { exposedPorts: [...exposedPorts] });
    if (listens) before.listening.add('5432/tcp');
    await before.clock.advance(5_000);
    const [container] = await before.runtime.list();
    if (container === undefined) throw new Error('the container is missing');
    const { deps, runtime, images, written, clock, reports } = setUp();
    images.image = before.images.image;
    written.add(VOLUME);
    runtime.put(container);
    runtime.end(runtime.onlyId, 137);
    const state = { ...stateOf('exited'), startedAtMs: clock.now() };
    new TaskRunner(deps, database(), { ...container, state });
    await clock.advance(1);
    t.like(reports.at(-1), { state: TaskState.FAILED, incompleteData: paths && { paths } });
  }
});

test('a removal ends the wait for an import, and so does an exit', async (t) => {
  const removed = await importing();
  t.false(await removed.stopAndWait(1_000));
  t.true(await removed.stopAndWait(0, TaskState.REMOVE));
  const { runtime, reports, stopAndWait } = await importing();
  await stopAndWait(1_000);
  runtime.end(runtime.onlyId, 1);
  await stopAndWait(0);
  t.like(reports.at(-1), { state: TaskState.SHUTDOWN, container: { exitCode: 1 } });
});

test('a task reports the end of its import, and then stops at once', async (t) => {
  const { reports, listening, clock, stopAndWait } = await importing();
  listening.add('5433/tcp');
  await clock.advance(1_100);
  t.like(reports.at(-1), { state: TaskState.RUNNING, healthy: true, importing: undefined });
  t.true(await stopAndWait(0));
});

for (const [subject, task, options] of [
  ['a task with existing data', database(), { isNew: false }],
  ['a task whose image exposes no TCP port', database(), { exposedPorts: ['53/udp'] }],
  ['a task with a read-only volume', database(COMPOSE, { ...DATA, readOnly: true }), {}],
  ['a Swarm task', database({}), {}],
  [
    'a task that a partition stops',
    database({ ...COMPOSE, 'shoal.partition': 'stop-after 30s' }),
    {},
  ],
] as [string, Task, Parameters<typeof importing>[1]][]) {
  test(`the stop of ${subject} waits for no import`, async (t) => {
    t.true(await (await importing(task, options)).stopAndWait(0));
  });
}

test('a restarted agent still waits for an import', async (t) => {
  const before = await importing();
  const [container] = await before.runtime.list();
  if (container === undefined) throw new Error('the container is missing');
  const { deps, runtime, images, written, clock, listening } = setUp();
  const adopted = { ...container, state: { ...container.state, startedAtMs: clock.now() } };
  images.image = before.images.image;
  written.add(VOLUME);
  runtime.put(adopted);
  new TaskRunner(deps, stopped(database()), adopted);
  await clock.advance(60_000);
  t.deepEqual(runtime.log, []);
  listening.add('5432/tcp');
  await clock.advance(1_100);
  t.deepEqual(runtime.log, ['kill 15']);
});

test('a rejection has a code that marks a temporary error', async (t) => {
  for (const [code, expected] of [
    ['resource-exhausted', 'setup-delayed'],
    ['invalid-argument', 'other'],
  ] as const) {
    const { deps, runtime, reports } = setUp();
    runtime.failCreate = new ShoalError(code, 'some words');
    new TaskRunner(deps, wanted(), undefined);
    await settle();
    t.deepEqual(taskReason(reports.at(-1)), { code: expected, text: 'some words' });
  }
});

/** Runs a task from the desired state READY, because an agent never creates a container for a step that can already run. */
async function runFromReady(deps: RunnerDeps, task: Task): Promise<void> {
  const runner = new TaskRunner(deps, { ...task, desiredState: TaskState.READY }, undefined);
  await settle();
  runner.update(task);
}

const STEP = { step: 1, timeoutMs: 1_800_000, servicePorts: { ports: [80] } };
const JOB = { jobIteration: 0, serviceLabels: COMPOSE, ports: [{ targetPort: 80 }] };

for (const [subject, fields] of [
  ['step', { preStart: STEP }],
  ['job', JOB],
] as [string, Parameters<typeof wanted>[0]][]) {
  test(`a ${subject} that keeps listening on its service's port is reported as a server`, async (t) => {
    const { deps, clock, reports, listening } = setUp();
    const reason = () => taskReason(reports.at(-1));
    await runFromReady(deps, wanted(fields));
    listening.add('9090/tcp');
    await clock.advance(120_000);
    t.is(reason(), undefined, 'another port is no evidence');
    listening.add('80/tcp');
    await clock.advance(55_000);
    t.like(reason(), { code: 'runs-server', open: 'port 80', isCertain: false });
    listening.delete('80/tcp');
    await clock.advance(10_000);
    t.is(reason(), undefined, 'a temporary server has stopped');
    listening.add('80/tcp');
    await clock.advance(55_000);
    t.like(reason(), { isCertain: false });
    await clock.advance(10_000);
    t.like(reason(), { code: 'runs-server', isCertain: true });
  });
}

for (const [subject, fields] of [
  ['a step with its own timeout', { preStart: { step: 1, timeoutMs: 1_800_000 } }],
  ["a job with Swarm's life cycle", { ...JOB, serviceLabels: {} }],
  [
    'a job whose health check is disabled',
    { ...JOB, spec: { container: { image: 'web:1', healthcheck: { test: ['NONE'] } } } },
  ],
] as [string, Parameters<typeof wanted>[0]][]) {
  test(`${subject} can listen for any time`, async (t) => {
    const { deps, clock, reports, listening } = setUp();
    listening.add('80/tcp');
    await runFromReady(deps, wanted(fields));
    await clock.advance(120_000);
    t.like(reports.at(-1), { state: TaskState.RUNNING, message: 'started' });
  });
}
