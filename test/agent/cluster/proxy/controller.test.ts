import test from 'ava';
import {
  ProxyController,
  type ProxyControllerDeps,
} from '../../../../agent/cluster/proxy/controller.ts';
import { AssignmentSet } from '../../../../agent/cluster/task/assignment-set.ts';
import { NO_SILENT_HOSTS } from '../../../../agent/network/model/paths.ts';
import type { ProxyBinding } from '../../../../agent/network/proxy/attachment.ts';
import type { ProxyUpdate } from '../../../../agent/network/proxy/types.ts';
import { sleepOrAbort } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { TaskSamples } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { AssignmentChange } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import {
  endpoint,
  ingress,
  internalRoutes,
  message,
  network,
  removal,
  routes,
  settings,
} from './items.ts';

const BINDING = { networkId: 'in', httpPort: 80, httpsPort: 443 };
const ROUTED = [ingress(), settings(), routes('a'), endpoint('a1')];
const IN_USE = new ShoalError('failed-precondition', 'port 80/tcp is already in use on this host');

async function createHost(running?: ProxyBinding) {
  const clock = new ManualClock();
  const set = new AssignmentSet();
  const kernelListeners = new Set<(revision: number) => void>();
  const host = {
    running,
    isAttached: false,
    kernelRevision: 0,
    /** The results of the next updates. */
    blocker: Promise.resolve(),
    error: undefined as Error | undefined,
    linkError: undefined as Error | undefined,
    isBusy: false,
    held: 0,
    /** The task that has a waiting request and responds to no probe. */
    hung: undefined as string | undefined,
    onHeld: (): void => undefined,
    updates: [] as ProxyUpdate[],
    sent: [] as TaskSamples[],
    reported: [] as number[],
    /** The calls that go to the proxy, by the ID of its link. */
    links: new Map<string, readonly string[]>(),
  };
  let prepared: ProxyBinding | undefined;
  const stop = async () => {
    host.running = undefined;
  };
  const attach = () => {
    host.isAttached = true;
  };
  const deps: ProxyControllerDeps = {
    launcher: {
      logFile: '/run/proxy.log',
      isRunning: () => host.running !== undefined,
      running: async () => host.running,
      prepare: async (binding) => {
        prepared = binding;
        return partialFake({});
      },
      stop,
      remove: stop,
      savedDiversions: async () => new Map(),
      saveDiversions: () => undefined,
      acceptCalls: async () => undefined,
    },
    open: async (_process, onHeld) => {
      host.onHeld = onHeld;
      return {
        get isBusy() {
          return host.isBusy;
        },
        closeConnections: () => undefined,
        apply: async (update) => {
          await host.blocker;
          if (host.error !== undefined) throw host.error;
          host.running ??= prepared;
          host.updates.push(update);
        },
        sample: async () => ({
          windowMs: 1_000,
          routes: host.hung
            ? [RouteSample.fromPartial({ serviceId: 'a', concurrent: 1, unanswered: 1 })]
            : [],
        }),
        taskCounters: async () => [
          {
            serviceId: 'a',
            taskId: host.hung ?? '',
            route: '',
            begun: 1,
            responses: 0,
            current: 1,
          },
        ],
        heldRequests: async () => [{ key: 'a', serviceId: 'a', total: host.held }],
        close: async () => undefined,
      };
    },
    address: '169.254.64.3',
    dataPlane: {
      get appliedRevision() {
        return host.kernelRevision;
      },
      onApplied: (listener) => {
        kernelListeners.add(listener);
        return () => kernelListeners.delete(listener);
      },
      expect: attach,
      attach: async ({ taskId, diverted }) => {
        if (diverted && host.linkError) throw host.linkError;
        if (diverted) host.links.set(taskId, diverted);
        else attach();
        return partialFake({ netnsPath: '/run/netns/proxy' });
      },
      detach: async (taskId) => {
        if (!host.links.delete(taskId)) host.isAttached = false;
      },
    },
    accessLog: {
      update: () => undefined,
      stop: () => undefined,
      close: async () => undefined,
      remove: async () => undefined,
    },
    probe: async ({ address }, signal) => {
      const isHung = () => address === `10.0.0.${host.hung?.slice(1)}`;
      while (isHung() && !signal.aborted) await sleepOrAbort(clock, 100, signal);
      return !isHung();
    },
    node: { nodeId: 'here', localRange: '169.254.96.0/19' },
    send: (samples) => host.sent.push(samples),
    onTraffic: () => undefined,
    clock,
    log: silentLog,
  };
  const controller = new ProxyController(deps);
  controller.onApplied((revision) => host.reported.push(revision));
  await controller.adopt();
  const applyInKernel = (revision: number) => {
    host.kernelRevision = revision;
    for (const listener of kernelListeners) listener(revision);
    return settle();
  };
  const receive = (revision: number, changes: AssignmentChange[]) => {
    const assignments = message(revision, changes, set.revision === 0);
    set.apply(assignments);
    controller.assignments(assignments, set);
    return settle();
  };
  const assign = async (revision: number, changes: AssignmentChange[]) => {
    await receive(revision, changes);
    await applyInKernel(revision);
  };
  return { host, controller, clock, receive, applyInKernel, assign };
}

test('the proxy runs, and timers exist, only while the node has routes', async (t) => {
  const { host, clock, assign } = await createHost();
  await assign(1, [ingress(), endpoint('a1')]);
  t.deepEqual([host.running, host.isAttached, clock.timers], [undefined, false, 0]);
  await assign(2, [settings(), routes('a')]);
  t.deepEqual([host.running, host.isAttached], [BINDING, true]);
  t.deepEqual(host.updates[0]?.services.get('a')?.backends, new Map([['a1', '10.0.0.1']]));
  await assign(3, [settings(), routes('a')].map(removal));
  t.deepEqual([host.running, host.isAttached, clock.timers], [undefined, false, 0]);
  t.deepEqual(host.reported, [1, 2, 3]);
});

test('the proxy receives the addresses of the tasks on silent hosts, also if no endpoint changes', async (t) => {
  const { host, controller, assign } = await createHost();
  const silence = async (kind: 'plain' | 'encrypted') => {
    host.updates.length = 0;
    controller.setSilentHosts({ ...NO_SILENT_HOSTS, [kind]: new Set(['n2']) });
    await settle();
    return host.updates.flatMap(({ services }) =>
      Array.from(services, ([id, service]) => [id, service?.silentAddresses]),
    );
  };
  const lost = ['a2', 'a3'].map((id) => endpoint(id, false, 'in', 'n2'));
  await assign(1, [...ROUTED, ...lost, endpoint('a4', false), routes('b'), endpoint('b5')]);
  t.deepEqual(await silence('encrypted'), [], 'the ingress network takes the other path');
  t.deepEqual(await silence('plain'), [['a', ['10.0.0.2', '10.0.0.3']]]);
  t.deepEqual(await silence('plain'), []);
});

test('the applied revision waits for the proxy, and changes are batched meanwhile', async (t) => {
  const { host, assign } = await createHost();
  await assign(1, ROUTED);
  await assign(2, [endpoint('c9')]);
  const slow = Promise.withResolvers<void>();
  host.blocker = slow.promise;
  await assign(5, [endpoint('a1', false)]);
  await assign(6, [endpoint('a2')]);
  await assign(7, [endpoint('a3')]);
  t.deepEqual(host.reported, [1, 2]);
  slow.resolve();
  await settle();
  t.deepEqual(host.reported, [1, 2, 5, 7]);
  t.deepEqual(
    host.updates.map(({ complete, services }) => [complete, services.get('a')?.backends.size]),
    [
      [true, 1],
      [false, 0],
      [false, 2],
    ],
  );
});

test('the proxy is settled after the first assignments, their update and its slow work', async (t) => {
  const { host, controller, assign } = await createHost();
  t.false(controller.isSettled);
  const slow = Promise.withResolvers<void>();
  host.blocker = slow.promise;
  await assign(1, ROUTED);
  t.false(controller.isSettled);
  host.isBusy = true;
  slow.resolve();
  await settle();
  t.false(controller.isSettled);
  host.isBusy = false;
  t.true(controller.isSettled);
});

test('a node without routes is settled, and so is a proxy that cannot start', async (t) => {
  const { host, controller, assign } = await createHost();
  await assign(1, [ingress()]);
  t.true(controller.isSettled);
  host.error = IN_USE;
  await assign(2, ROUTED);
  t.true(controller.isSettled);
  t.truthy(controller.problem);
});

test('an update waits for the kernel only if a backend is new to it, and for a limited time', async (t) => {
  const { host, clock, assign, receive } = await createHost();
  await assign(1, [...ROUTED, endpoint('a2', false)]);
  await receive(2, [endpoint('a2')]);
  t.is(host.updates.length, 2);
  await receive(3, [endpoint('a3')]);
  t.is(host.updates.length, 2);
  await clock.advance(1_000);
  t.is(host.updates.length, 3);
  t.deepEqual(host.reported, [1]);
});

test('a proxy that cannot start is reported and retried, and does not delay drains', async (t) => {
  const { host, controller, clock, assign } = await createHost();
  host.error = IN_USE;
  await assign(1, ROUTED);
  await assign(2, [endpoint('a1', false)]);
  await clock.advance(60_000);
  t.is(controller.problem, `cannot serve HTTP routes: ${IN_USE.message}`);
  t.deepEqual(host.reported, [1, 2]);
  host.error = undefined;
  await clock.advance(5_000);
  t.deepEqual([controller.problem, host.running], [undefined, BINDING]);
  t.like(host.updates, [{ complete: true }]);
  t.is(host.updates[0]?.services.get('a')?.backends.size, 0);
});

test('the removal of the last route ends the retries and the problem', async (t) => {
  const { host, controller, clock, assign } = await createHost();
  host.error = IN_USE;
  await assign(1, ROUTED);
  await assign(2, [settings(), routes('a')].map(removal));
  t.deepEqual([controller.problem, host.isAttached, clock.timers], [undefined, false, 0]);
});

test('a running proxy that has missed a change delays drains until it has caught up', async (t) => {
  const { host, controller, clock, assign } = await createHost();
  await assign(1, ROUTED);
  host.error = new Error('timed out');
  await assign(2, [endpoint('a1', false)]);
  await assign(3, [endpoint('a2')]);
  t.deepEqual([host.reported, host.running], [[1], BINDING]);
  t.is(controller.problem, 'cannot serve HTTP routes: timed out (/run/proxy.log)');
  host.error = undefined;
  await clock.advance(5_000);
  t.deepEqual(host.reported, [1, 3]);
  t.true(host.updates.at(-1)?.complete);
});

test('an adopted proxy is left alone until the managers have sent assignments', async (t) => {
  const { host, controller, clock, assign, applyInKernel } = await createHost(BINDING);
  await applyInKernel(4);
  await clock.advance(60_000);
  t.deepEqual([host.updates, host.reported, host.isAttached], [[], [], true]);
  await assign(4, ROUTED);
  t.deepEqual(host.reported, [4]);
  await controller.close();
  t.is(host.running, BINDING);
  t.is(clock.timers, 0);
});

test('an adopted proxy is stopped if its routes are gone', async (t) => {
  const { host, assign } = await createHost(BINDING);
  await assign(4, [ingress()]);
  t.deepEqual([host.running, host.isAttached, host.reported], [undefined, false, [4]]);
});

test('other ports or another ingress network replace the process', async (t) => {
  const { host, assign } = await createHost();
  await assign(1, ROUTED);
  await assign(2, [settings(8080)]);
  t.deepEqual(host.running, { ...BINDING, httpPort: 8080 });
  await assign(3, [removal(ingress()), ingress('new')]);
  t.deepEqual(host.running, { ...BINDING, httpPort: 8080, networkId: 'new' });
  t.true(host.updates.every(({ complete }) => complete));
});

test('empty samples are sent every 3 s, and held requests without delay', async (t) => {
  const { host, clock, assign } = await createHost();
  await assign(1, ROUTED);
  host.held = 1;
  host.onHeld();
  await settle();
  t.deepEqual(host.sent.splice(0), [{ samples: [], knocks: [{ serviceId: 'a', connections: 1 }] }]);
  host.held = 3;
  host.onHeld();
  await clock.advance(4_000);
  t.deepEqual(
    host.sent.map(({ knocks, proxy }) => proxy?.windowMs ?? knocks[0]?.connections),
    [2, 1_000, 1_000],
  );
});

test('a proxy whose process has vanished sends no samples and is started again', async (t) => {
  const { host, clock, assign } = await createHost();
  await assign(1, ROUTED);
  host.running = undefined;
  await clock.advance(3_000);
  t.deepEqual([host.running, host.sent], [BINDING, []]);
});

test('an unresponsive task leaves the proxy and is reported until it responds', async (t) => {
  const { host, controller, clock, assign } = await createHost();
  const backends = () => [...(host.updates.at(-1)?.services.get('a')?.backends.keys() ?? [])];
  await assign(1, [...ROUTED, routes('a', false, [{ hosts: ['a.test'] }]), endpoint('a2')]);
  host.hung = 'a1';
  await clock.advance(15_000);
  t.deepEqual([backends(), controller.appliedRevision], [['a2'], 1]);
  t.deepEqual(host.sent.at(-1)?.proxy?.unresponsive, { taskIds: ['a1'] });
  await assign(2, [endpoint('a3')]);
  t.deepEqual(backends(), ['a2', 'a3']);
  host.hung = undefined;
  await clock.advance(1_000);
  t.deepEqual([backends(), host.sent.at(-1)?.proxy?.unresponsive], [['a1', 'a2', 'a3'], undefined]);
});

test("calls are diverted only on the node's networks, and only while the proxy has their route", async (t) => {
  const { host, clock, assign } = await createHost();
  const api = internalRoutes('a', { back: '10.0.1.2', other: '10.0.2.2' });
  const diverted = () => Object.fromEntries(host.links);
  const blocker = Promise.withResolvers<void>();
  host.blocker = blocker.promise;
  await assign(1, [ingress(), network('back'), settings(), routes('b'), api]);
  t.deepEqual(diverted(), {});
  blocker.resolve();
  await settle();
  t.deepEqual(diverted(), { 'proxy-calls-back': ['10.0.1.2 . 8000'] });

  await assign(2, [removal(network('back')), network('other')]);
  t.deepEqual(diverted(), { 'proxy-calls-other': ['10.0.2.2 . 8000'] });

  host.error = IN_USE;
  await assign(3, [routes('c')]);
  t.deepEqual(diverted(), { 'proxy-calls-other': [] });
  host.error = undefined;
  await clock.advance(1_000);
  t.deepEqual(diverted(), { 'proxy-calls-other': ['10.0.2.2 . 8000'] });

  await assign(4, [removal(api)]);
  t.deepEqual(diverted(), { 'proxy-calls-other': [] }, 'the link carries the open connections');
  await assign(5, [removal(settings())]);
  t.deepEqual(diverted(), {});
});

test('a network that the proxy cannot join is a problem until a retry succeeds', async (t) => {
  const { host, clock, assign, controller } = await createHost();
  host.linkError = new Error('no space left on device');
  await assign(1, [
    ingress(),
    network('back'),
    settings(),
    internalRoutes('a', { back: '10.0.1.2' }),
  ]);
  t.regex(controller.problem ?? '', /calls of internal routes go directly to the tasks: no space/);
  host.linkError = undefined;
  await clock.advance(5_000);
  t.deepEqual([controller.problem, host.links.size], [undefined, 1]);
});

test('a closing route gets no new connections, stays in the proxy while it has a task, and starts no proxy', async (t) => {
  const { host, assign } = await createHost();
  const api = (isClosing: boolean) => internalRoutes('a', { back: '10.0.1.2' }, isClosing);
  const ports = () =>
    host.updates
      .at(-1)
      ?.services.get('a')
      ?.routes.routes.map(({ port }) => port);
  await assign(1, [ingress(), network('back'), settings(), api(true), endpoint('a1')]);
  t.is(host.updates.length, 0);
  await assign(2, [api(false)]);
  t.deepEqual([...host.links.values()], [['10.0.1.2 . 8000']]);
  await assign(3, [api(true)]);
  t.deepEqual([[...host.links.values()], ports()], [[[]], [8000]]);
  await assign(4, [endpoint('a1', false)]);
  t.deepEqual(ports(), []);
});
