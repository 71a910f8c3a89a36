import test from 'ava';
import type { PortReservation, PortReserver } from '../../../../agent/network/kernel/ports.ts';
import type { LocalTask } from '../../../../agent/network/model/types.ts';
import {
  type DataPlaneDeps,
  NetworkController,
} from '../../../../agent/network/overlay/data-plane.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { ModelKernel, ModelNamespace, NO_ENCRYPTION } from '../support/model-kernel.ts';
import { decodeView, type PlainView } from '../support/views.ts';

const FRONT = 'front000000';
const NS = 'sw-n-front000';
const SIGNAL = new AbortController().signal;

class FakePorts implements PortReserver {
  readonly taken = new Set<string>();
  async hold(protocol: string, port: number): Promise<PortReservation | undefined> {
    const wanted = port || 40_000 + this.taken.size;
    const key = `${protocol}/${wanted}`;
    if (this.taken.has(key)) return undefined;
    this.taken.add(key);
    return {
      port: wanted,
      release: async () => {
        this.taken.delete(key);
      },
    };
  }
}

const plain = (revision = 1): PlainView => ({
  revision,
  networks: [{ id: FRONT, name: 'front', vni: 4097, subnet: '10.0.1.0/24' }],
  hosts: [1, 2].map((i) => ({ id: `node${i}`, address: `192.0.2.${i}` })),
  services: [
    {
      id: 'web',
      name: 'web',
      network: FRONT,
      vip: '10.0.1.2',
      tasks: [
        { id: 'web1', node: 'node1', address: '10.0.1.11' },
        { id: 'web2', node: 'node2', address: '10.0.1.12' },
      ],
    },
  ],
});
const view = (from = plain()) => decodeView(from, 'node1');
const task = (taskId: string, address?: string, ports: number[] = []): LocalTask => ({
  taskId,
  serviceId: 'web',
  hostname: taskId,
  attachments: address === undefined ? [] : [{ networkId: FRONT, address: `${address}/24` }],
  hostPorts: ports.map((publishedPort) => ({
    name: '',
    protocol: 'tcp',
    targetPort: 80,
    publishedPort,
    publishMode: 'host',
  })),
});

async function make(
  kernel = new ModelKernel(),
  adopted: LocalTask[] | null = [],
  hostAddress = '192.0.2.1',
  more: Partial<DataPlaneDeps> = {},
) {
  const clock = new ManualClock();
  const ports = new FakePorts();
  const plane = new NetworkController({
    nodeId: 'node1',
    hostAddress,
    kernel,
    ports,
    clock,
    log: silentLog,
    egressPool: '172.26.0.0/29',
    hostNamespace: '1',
    netnsDir: '/run/netns',
    encryption: NO_ENCRYPTION,
    onNames: () => Promise.resolve(),
    ...more,
  });
  /** Advances the clock so that due reconciliation rounds run, and lets their promises settle. */
  const run = async (durationMs = 20) => {
    await clock.advance(durationMs);
    for (let i = 0; i < 30; i++) await settle();
  };
  if (adopted !== null) {
    const done = plane.adopt(adopted);
    await run();
    await done;
  }
  return { kernel, clock, ports, plane, run };
}
const attached = async (
  world: Awaited<ReturnType<typeof make>>,
  wanted: LocalTask,
  signal = SIGNAL,
) => {
  const networking = world.plane.attach(wanted, signal);
  networking.catch(() => undefined);
  await world.run();
  return networking;
};

test('applying a view creates its namespaces and reports its revision', async (t) => {
  const { plane, kernel, run } = await make();
  const revisions: number[] = [];
  plane.onApplied((revision) => revisions.push(revision));
  plane.setView(view());
  await run();
  t.deepEqual(revisions, [1]);
  t.is(plane.appliedRevision, 1);
  const space = kernel.space(NS);
  t.is(space.routes.get('main 10.0.1.12'), 'via 192.0.2.2 dev vx onlink');
  t.is(space.routes.get('main 10.0.1.0/24'), 'unreachable');
  t.is(space.sets?.get('svc')?.get('10.0.1.2'), 'goto s2');
  t.is(space.sets?.get('slots')?.size, 2);
  t.deepEqual(
    [...(kernel.space(undefined).sets?.get('nodes')?.keys() ?? [])],
    ['192.0.2.1', '192.0.2.2'],
  );
});

test('the ingress VIP of a service with routes has backends only while it publishes a port', async (t) => {
  const { plane, kernel, run } = await make();
  const apply = async (revision: number, ports: [number, number, 'udp'][], taskCount: number) => {
    const base = plain(revision);
    const networks = base.networks.map((network) => ({ ...network, ingress: true }));
    const services = base.services.map(({ tasks, ...service }) => ({
      ...service,
      httpPorts: [80],
      ports,
      tasks: tasks.slice(0, taskCount),
    }));
    kernel.calls.length = 0;
    plane.setView(view({ ...base, networks, services }));
    await run();
    const cuts = kernel.calls.filter((call) => call.startsWith('cut 10.0.1.2 '));
    return { hasBackends: kernel.space(NS).sets?.get('svc')?.has('10.0.1.2') === true, cuts };
  };
  t.deepEqual(await apply(1, [], 2), { hasBackends: false, cuts: [] });
  t.deepEqual(await apply(2, [], 1), { hasBackends: false, cuts: [] });
  t.deepEqual(await apply(3, [[5353, 53, 'udp']], 1), { hasBackends: true, cuts: [] });
  t.deepEqual(await apply(4, [], 1), { hasBackends: false, cuts: ['cut 10.0.1.2 10.0.1.11'] });
});

test('the end of UDP flows delays the report of a revision, but no attachment', async (t) => {
  const { plane, kernel, run } = await make();
  const setBackends = async (revision: number, count: number) => {
    const base = plain(revision);
    const services = base.services.map((one) => ({ ...one, tasks: one.tasks.slice(0, count) }));
    plane.setView(view({ ...base, services }));
    await run();
  };
  const attach = async (id: string, address: string) => {
    const attached = plane.attach(task(id, address), SIGNAL);
    await run();
    await attached;
  };
  await setBackends(1, 2);
  await attach('web1', '10.0.1.11');
  const scan = Promise.withResolvers<void>();
  const cut: string[] = [];
  kernel.cutFlows = async (_, flows) => {
    await scan.promise;
    cut.push(...flows.map(({ backend }) => backend));
  };
  await setBackends(2, 1);
  await attach('web3', '10.0.1.13');
  await setBackends(3, 0);
  t.is(plane.appliedRevision, 1);
  scan.resolve();
  await run();
  t.is(plane.appliedRevision, 3);
  t.deepEqual(cut, ['10.0.1.12', '10.0.1.11']);
});

const isolated = (taskId: string): LocalTask => ({ ...task(taskId, ''), attachments: [] });

test("a task without a network avoids the host's routes, or at least its DNS servers", async (t) => {
  const addressWith = async (route: string) => {
    const hostRoutes = async () => ({ routes: [route], dnsServers: ['172.26.0.2'] });
    const world = await make(new ModelKernel(), [], '192.0.2.1', { hostRoutes });
    return (await attached(world, isolated('one'))).interfaces[0]?.address;
  };
  t.is(await addressWith('172.26.0.0/30'), '172.26.0.4/32');
  t.is(await addressWith('172.26.0.0/16'), '172.26.0.3/32');
});

test('a task keeps its address and its egress when the host gets another pool', async (t) => {
  const before = await make();
  await attached(before, isolated('old'));
  const more = { egressPool: '10.9.0.0/16' };
  const world = await make(before.kernel, [isolated('old')], '192.0.2.1', more);
  world.plane.setView(view());
  t.is((await attached(world, isolated('new'))).interfaces[0]?.address, '10.9.0.2/32');
  const egress = world.kernel.space(undefined).sets?.get('egress');
  t.true(egress?.has('172.26.0.2') && egress.has('10.9.0.0/16'));
});

test('a host whose data path has an IPv6 address rejects tasks with advice', async (t) => {
  const { plane } = await make(new ModelKernel(), [], 'fd00::2');
  await t.throwsAsync(plane.attach(task('web1', '10.0.1.11'), new AbortController().signal), {
    code: 'failed-precondition',
    message: /is fd00::2: rejoin the cluster with an IPv4 --data-path-addr$/,
  });
});

test('a host that cannot encrypt serves its other networks and reports the reason', async (t) => {
  const world = await make();
  const faults: string[] = [];
  world.plane.onFault((fault) => faults.push(fault));
  const options = { encrypted: '' };
  const secret = { id: 'secret00', name: 'secret', vni: 4098, subnet: '10.0.2.0/24', options };
  const both = plain();
  both.networks.push(secret);
  world.plane.setView(view(both));
  const networking = await attached(world, task('web1', '10.0.1.11'));
  t.is(networking.interfaces[0]?.address, '10.0.1.11/24');
  t.true(world.kernel.space(undefined).routes.has('main 169.254.112.1'));
  t.false(world.kernel.space('sw-n-secret00').links.has('vx'), 'nothing leaves in clear');
  t.deepEqual([...new Set(faults)], ['nothing was to be encrypted']);
});

test('access policies stay in place while the tasks of removed services stop', async (t) => {
  const world = await make();
  const { plane, kernel, run } = world;
  const guarded = plain();
  const tasks = [{ id: 'db1', node: 'node1', address: '10.0.1.20' }];
  guarded.services.push({
    id: 'db',
    name: 'db',
    network: FRONT,
    vip: '10.0.1.3',
    allowFrom: ['web'],
    tasks,
  });
  plane.setView(view(guarded));
  await attached(world, { ...task('db1', '10.0.1.20'), serviceId: 'db' });
  const sizes = () =>
    ['guarded', 'allowed', 'svc'].map((name) => kernel.space(NS).sets?.get(name)?.size);
  t.deepEqual(sizes(), [1, 3, 2]);
  for (const revision of [2, 3]) {
    plane.setView({ ...view({ ...guarded, revision }), vips: new Map() });
    await run();
    t.deepEqual(sizes(), [1, 3, 0]);
  }
  plane.setView(view({ ...guarded, revision: 4, services: [] }));
  await run();
  t.is(kernel.space(NS).sets?.has('guarded'), false);
});

test('a burst of views is applied in one round, and an unchanged view writes nothing', async (t) => {
  const { plane, kernel, run } = await make();
  plane.setView(view());
  await run();
  kernel.calls.length = 0;
  const changed = plain(2);
  for (const service of changed.services) service.tasks.splice(1);
  for (let revision = 2; revision < 10; revision++) plane.setView(view({ ...changed, revision }));
  await run();
  t.deepEqual(
    kernel.calls.filter((call) => call.startsWith('apply')),
    [`apply ${NS}`],
  );
  t.deepEqual(
    kernel.calls.filter((call) => call.startsWith('cut')),
    ['cut 10.0.1.2 10.0.1.12'],
  );
  t.is(plane.appliedRevision, 9);
  kernel.calls.length = 0;
  plane.setView({ ...view({ ...changed, revision: 10 }) });
  await run();
  t.deepEqual(kernel.calls, []);
  t.is(plane.appliedRevision, 10);
});

test('attach() waits for its network and is idempotent', async (t) => {
  const world = await make();
  let wired = false;
  const first = world.plane.attach(task('web1', '10.0.1.11'), SIGNAL);
  void first.then(() => {
    wired = true;
  });
  await world.run();
  t.false(wired);
  world.plane.setView(view());
  await world.run();
  const networking = await first;
  t.is(networking.netnsPath, '/run/netns/sw-t-web1');
  t.is(networking.interfaces[0]?.address, '10.0.1.11/24');
  t.deepEqual(await attached(world, task('web1', '10.0.1.11')), networking);
  const space = world.kernel.space(NS);
  t.is(space.routes.get('main 10.0.1.11'), 'dev cweb1 scope link');
  t.is(space.links.get('cweb1')?.up, true);
  t.true(space.sets?.get('hairpin')?.has('10.0.1.11 . 10.0.1.11'));
  t.deepEqual(world.plane.hostInterface('web1', FRONT), {
    netnsPath: `/run/netns/${NS}`,
    name: 'cweb1',
  });
  t.is(world.plane.hostInterface('web1', 'other'), undefined);
});

test('concurrent attachments are batched', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await world.run();
  world.kernel.calls.length = 0;
  const all = Array.from({ length: 20 }, (_, i) =>
    world.plane.attach(task(`web${i}`, `10.0.1.${100 + i}`), SIGNAL),
  );
  await world.run();
  await Promise.all(all);
  t.deepEqual(world.kernel.calls, ['wire 20', `apply ${NS}`]);
});

test('detach() removes the whole attachment and is idempotent', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await attached(world, task('web1', '10.0.1.11', [8080]));
  t.true(world.ports.taken.has('tcp/8080'));
  t.is(world.kernel.space(undefined).sets?.get('ports')?.get('tcp . 8080'), '169.254.112.1 . 8080');
  t.is(world.kernel.space(NS).sets?.get('ports')?.get('tcp . 8080'), '10.0.1.11 . 80');
  const gone = world.plane.detach('web1');
  await world.run();
  await gone;
  t.false(world.kernel.spaces.has('sw-t-web1'));
  t.false(world.kernel.space(NS).routes.has('main 10.0.1.11'));
  t.is(world.kernel.space(undefined).sets?.get('ports')?.size, 0);
  t.is(world.ports.taken.size, 0);
  await world.plane.detach('web1');
});

test('attach() reports a port that a task, a process or a published port already uses', async (t) => {
  const world = await make();
  const ingress = plain();
  ingress.networks.push({
    id: 'ingress',
    name: 'ingress',
    vni: 4096,
    subnet: '10.0.0.0/24',
    ingress: true,
  });
  ingress.services.push({
    id: 'pub',
    name: 'pub',
    network: 'ingress',
    vip: '10.0.0.2',
    ports: [[9090, 80, 'tcp']],
    tasks: [],
  });
  world.plane.setView(view(ingress));
  await attached(world, task('a', '10.0.1.20', [8080]));
  world.ports.taken.add('tcp/7070');
  for (const port of [8080, 7070, 9090]) {
    await t.throwsAsync(attached(world, task('b', '10.0.1.21', [6060, port])), {
      code: 'failed-precondition',
      message: `port ${port}/tcp is already in use on this host`,
    });
    t.false(world.ports.taken.has('tcp/6060'), 'nothing of the refused task stays');
  }
  const { hostPorts } = await attached(world, task('b', '10.0.1.21', [0]));
  t.true((hostPorts[0]?.publishedPort ?? 0) >= 40_000);
});

test('attach() stops when its signal aborts and leaves nothing of the task', async (t) => {
  const world = await make();
  const stop = new AbortController();
  const networking = world.plane.attach(task('web1', '10.0.1.11'), stop.signal);
  stop.abort(new Error('enough'));
  await t.throwsAsync(networking, { message: 'enough' });
  world.plane.setView(view());
  await world.run();
  t.false(world.kernel.space(NS).links.has('cweb1'));
});

test('attach() fails after three failed rounds', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await world.run();
  world.kernel.failing.set('wire', 3);
  const networking = world.plane.attach(task('web1', '10.0.1.11'), SIGNAL);
  networking.catch(() => undefined);
  await world.run(2_000);
  await t.throwsAsync(networking, {
    code: 'unavailable',
    message: /cannot set up networking for task web1/,
  });
  await attached(world, task('web1', '10.0.1.11'));
  t.true(world.kernel.space(NS).links.has('cweb1'));
});

test('after a failure, the kernel state is read again and repaired', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await world.run();
  const faults: string[] = [];
  world.plane.onFault((reason) => faults.push(reason));
  world.kernel.failing.set('apply', 2);
  const changed = plain(2);
  changed.services = [];
  world.plane.setView(view(changed));
  await world.run(50);
  t.is(world.plane.appliedRevision, 1);
  await world.run(2_000);
  t.is(world.plane.appliedRevision, 2);
  t.is(faults.length, 2);
  t.regex(faults[0] ?? '', /./, 'why it is behind');
  t.is(faults[1], '', 'and that it is not any more');
  t.is(world.kernel.space(NS).sets?.get('svc')?.size, 0);
});

test('manual changes to the kernel state are reverted once a minute', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await attached(world, task('web1', '10.0.1.11'));
  const space = world.kernel.space(NS);
  space.routes.delete('main 10.0.1.12');
  space.routes.set('main 10.0.1.99', 'dev gw scope link');
  space.sets?.get('svc')?.clear();
  space.dropLink('cweb1');
  world.kernel.space(undefined).dropLink('sw-nfront000');
  world.kernel.spaces.set('sw-t-stray', new ModelNamespace());
  await world.run(61_000);
  t.is(space.routes.get('main 10.0.1.12'), 'via 192.0.2.2 dev vx onlink');
  t.false(space.routes.has('main 10.0.1.99'));
  t.is(space.sets?.get('svc')?.get('10.0.1.2'), 'goto s2');
  t.is(space.routes.get('main 10.0.1.11'), 'dev cweb1 scope link');
  t.is(world.kernel.space(undefined).links.get('sw-nfront000')?.up, true);
  t.false(world.kernel.spaces.has('sw-t-stray'));
});

test('the periodic check reaches every network, and reads only those that have changed', async (t) => {
  const { plane, kernel, run } = await make();
  const more = Array.from({ length: 9 }, (_, i) => ({
    id: `network${i}`,
    name: `n${i}`,
    vni: 5000 + i,
    subnet: `10.1.${i}.0/24`,
  }));
  plane.setView(view({ ...plain(), networks: [...plain().networks, ...more] }));
  await run();
  kernel.space('sw-n-network8').routes.clear();
  kernel.calls.length = 0;
  for (const durationMs of [60_000, 20, 20]) await run(durationMs);
  const calls = (name: string) => kernel.calls.filter((call) => call.startsWith(name));
  t.is(calls('matches').length, 10);
  t.deepEqual(calls('dump'), ['dump host', 'dump sw-n-network8']);
  t.is(kernel.space('sw-n-network8').routes.get('main 10.1.8.0/24'), 'unreachable');
});

test('the time spent on all networks of a periodic check delays the next check', async (t) => {
  const { plane, kernel, clock, run } = await make();
  const more = Array.from({ length: 4 }, (_, i) => ({
    id: `network${i}`,
    name: `n${i}`,
    vni: 5000 + i,
    subnet: `10.1.${i}.0/24`,
  }));
  plane.setView(view({ ...plain(), networks: [...plain().networks, ...more] }));
  await run();
  const matches = kernel.matches.bind(kernel);
  kernel.matches = async (name, applied) => {
    // The check reaches the fifth network in its second round.
    if (name === 'sw-n-network3') await new Promise<void>((done) => clock.after(4000, done));
    return matches(name, applied);
  };
  kernel.calls.length = 0;
  const checks = () => kernel.calls.filter((call) => call === 'dump host').length;
  for (const durationMs of [60_000, 20, 4000, 190_000]) await run(durationMs);
  t.is(checks(), 1);
  await run(20_000);
  t.is(checks(), 2);
});

test("if a container's route to an added subnet fails, it stays attached and the next check retries", async (t) => {
  const world = await make();
  const { plane, kernel, run } = world;
  const guest = { namespace: 'sw-c-own', interfaceName: 'eth3', macAddress: '' };
  kernel.spaces.set(guest.namespace, new ModelNamespace());
  plane.setView(view());
  await attached(world, { ...task('guest', '10.0.1.40'), guest });
  await attached(world, task('web1', '10.0.1.11')); // Its default route covers every subnet.
  kernel.calls.length = 0;
  kernel.failing.set('wire', 1);
  const networks = plain().networks.map((one) => ({ ...one, addedSubnets: ['10.0.4.0/22'] }));
  const attempts = () => kernel.calls.filter((call) => call.startsWith('wire'));
  for (const revision of [2, 3]) {
    plane.setView(view({ ...plain(revision), networks }));
    await run();
  }
  t.deepEqual(attempts(), ['wire 1']);
  t.is(kernel.space(NS).routes.get('main 10.0.1.40'), 'dev cguest scope link');
  for (let minute = 0; minute < 2; minute++) await run(61_000);
  t.deepEqual(attempts(), ['wire 1', 'wire 1']);
});

test('a host with only unused networks reconciles rarely, until one is used', async (t) => {
  const world = await make();
  const unused = plain();
  unused.services = [];
  world.plane.setView(view(unused));
  await world.run();
  const stray = () => world.kernel.spaces.set('sw-t-stray', new ModelNamespace());
  stray();
  await world.run(500_000);
  t.true(world.kernel.spaces.has('sw-t-stray'));
  await world.run(101_000);
  t.false(world.kernel.spaces.has('sw-t-stray'));
  stray();
  world.plane.setView(view(plain(2)));
  await world.run(61_000);
  t.false(world.kernel.spaces.has('sw-t-stray'));
});

test('a restarted data plane keeps only the objects of running tasks', async (t) => {
  const before = await make();
  before.plane.setView(view());
  const running = task('web1', '10.0.1.11', [8080, 0]);
  const first = await attached(before, running);
  await attached(before, task('plain', undefined, [8081]));
  await attached(before, task('old', '10.0.1.30'));
  await before.plane.close();

  const after = await make(before.kernel, null);
  after.kernel.calls.length = 0;
  after.plane.setView(view());
  await after.run();
  t.deepEqual(after.kernel.calls, [], 'nothing is done before adopt()');
  const done = after.plane.adopt([running, task('plain', undefined, [8081])]);
  await after.run();
  await done;
  t.deepEqual(
    after.kernel.calls.filter((call) => call.startsWith('wire')),
    [],
  );
  t.false(after.kernel.spaces.has('sw-t-old'));
  t.false(after.kernel.space(NS).routes.has('main 10.0.1.30'));
  t.deepEqual(await attached(after, running), first, 'the dynamic port is the same');
  t.is(after.kernel.space(undefined).sets?.get('ports')?.get('tcp . 8081'), '172.26.0.2 . 80');
  await attached(after, task('next'));
  t.is(after.kernel.space(undefined).routes.get('main 172.26.0.3'), 'dev sw-gnext scope link');
});

test('a task whose namespace is gone is reported as broken, and only attach() creates a new one', async (t) => {
  const before = await make();
  before.plane.setView(view());
  const [kept, lost] = [task('web1', '10.0.1.11'), task('lost', '10.0.1.30')];
  await attached(before, kept);
  await before.plane.close();
  const world = await make(before.kernel, [kept, lost]);
  const broken: string[] = [];
  const watch = (id: string) => world.plane.untilBroken(id).then(() => broken.push(id));
  void watch('web1');
  void watch('lost');
  world.plane.setView(view());
  await world.run(61_000);
  t.deepEqual(broken, ['lost']);
  t.false(world.kernel.spaces.has('sw-t-lost'));
  await attached(world, lost);
  void watch('lost');
  await world.kernel.removeNamespaces(['sw-t-web1']);
  await world.run(61_000);
  t.deepEqual(broken, ['lost', 'web1']);
});

test("a view that predates a container's attachment does not remove its network", async (t) => {
  const before = await make();
  before.plane.setView(view());
  await attached(before, task('web1', '10.0.1.11'));
  await before.plane.close();
  const after = await make(before.kernel, null);
  after.plane.setView(view({ ...plain(1), networks: [], services: [] }));
  const done = after.plane.adopt([task('web1', '10.0.1.11')]);
  await after.run();
  await done;
  t.true(after.kernel.spaces.has(NS));
  after.kernel.calls.length = 0;
  after.plane.setView(view(plain(2)));
  await after.run();
  t.is(after.kernel.space(NS).routes.get('main 10.0.1.11'), 'dev cweb1 scope link');
  t.deepEqual(
    after.kernel.calls.filter((call) => call.startsWith('wire')),
    [],
  );
});

test('a guest gets one interface in an external namespace, which detach() does not remove', async (t) => {
  const world = await make();
  const namespace = 'sw-c-own';
  world.kernel.spaces.set(namespace, new ModelNamespace());
  world.plane.setView(view());
  const guest = { namespace, interfaceName: 'eth3', macAddress: '02:42:00:00:00:01' };
  const networking = await attached(world, { ...task('guest', '10.0.1.40'), guest });
  t.deepEqual(
    networking.interfaces.map(({ name, macAddress }) => [name, macAddress]),
    [['eth3', guest.macAddress]],
  );
  t.is(world.kernel.space(NS).routes.get('main 10.0.1.40'), 'dev cguest scope link');
  void world.plane.detach('guest');
  await world.run();
  t.false(world.kernel.space(NS).routes.has('main 10.0.1.40'));
  t.true(world.kernel.spaces.has(namespace));
});

test('without a view, a restarted data plane leaves networks and published ports unchanged', async (t) => {
  const before = await make();
  before.plane.setView(view());
  await attached(before, task('web1', '10.0.1.11', [8080]));
  await before.plane.close();
  const host = () => JSON.stringify([...before.kernel.space(undefined).routes].sort());
  const known = host();
  const after = await make(before.kernel, [task('web1', '10.0.1.11', [8080])]);
  after.plane.setView({ ...view(), revision: 0, networks: new Map(), hosts: new Map() });
  await after.run();
  t.true(after.kernel.spaces.has(NS));
  t.is(host(), known);
  t.is(after.kernel.space(undefined).sets?.get('nodes')?.size, 2);
});

test('without a view, a container with both bridge and overlay networks keeps its bridge link', async (t) => {
  const bridged = { ...task('web1', '10.0.1.11', [8080]), isBridged: true };
  const before = await make();
  before.plane.setView(view());
  const { interfaces } = await attached(before, bridged);
  t.deepEqual(
    interfaces.map(({ networkId, address }) => [networkId, address]),
    [
      [FRONT, '10.0.1.11/24'],
      ['bridge', '172.26.0.2/32'],
    ],
  );
  await before.plane.close();
  const host = before.kernel.space(undefined);
  const look = () => [
    host.routes.get('main 172.26.0.2'),
    host.sets?.get('ports')?.get('tcp . 8080'),
    host.sets?.get('loops')?.has('sw-gweb1 . sw-gweb1'),
  ];
  const known = ['dev sw-gweb1 scope link', '172.26.0.2 . 80', true];
  t.deepEqual(look(), known);
  const after = await make(before.kernel, [bridged]);
  t.deepEqual(look(), known);
  after.plane.setView(view());
  await after.run();
  t.deepEqual(look(), known);
});

test('a network removed from the view stays while a task is attached to it', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await attached(world, task('web1', '10.0.1.11'));
  world.plane.setView(view({ ...plain(2), networks: [], services: [] }));
  await world.run();
  t.true(world.kernel.spaces.has(NS));
  void world.plane.detach('web1');
  await world.run();
  t.false(world.kernel.spaces.has(NS));
  t.false(world.kernel.space(undefined).links.has('sw-nfront000'));
});

test('an exhausted address pool gives a clear error', async (t) => {
  const world = await make();
  for (let i = 0; i < 5; i++) await attached(world, task(`t${i}`));
  await t.throwsAsync(attached(world, task('t5')), {
    code: 'resource-exhausted',
    message: /all addresses of the egress pool 172.26.0.0\/29 are in use/,
  });
  void world.plane.detach('t3');
  await world.run();
  await attached(world, task('t5'));
  t.is(world.kernel.space(undefined).routes.get('main 172.26.0.5'), 'dev sw-gt5 scope link');
});

test('removeAll() removes everything, and close() changes nothing but rejects waiting callers', async (t) => {
  const world = await make();
  world.plane.setView(view());
  await attached(world, task('web1', '10.0.1.11', [8080]));
  await world.plane.removeAll();
  t.deepEqual([...world.kernel.spaces.keys()], [undefined]);
  t.is(world.kernel.space(undefined).links.size, 0);
  t.is(world.ports.taken.size, 0);
  // A host can join a cluster again.
  world.plane.setView(view());
  await attached(world, task('web1', '10.0.1.11'));
  const waiting = world.plane.attach(
    { ...task('late'), attachments: [{ networkId: 'unknown', address: '10.9.0.2/24' }] },
    SIGNAL,
  );
  const known = world.kernel.space(NS).state();
  await Promise.all([t.throwsAsync(waiting, { code: 'unavailable' }), world.plane.close()]);
  t.deepEqual(world.kernel.space(NS).state(), known);
  await t.throwsAsync(world.plane.attach(task('x'), SIGNAL), { code: 'unavailable' });
});

test('conflicts on the host are checked at startup and once a minute', async (t) => {
  const kernel = new ModelKernel();
  kernel.foreign = ['a filter drops it'];
  const { plane, clock, run } = await make(kernel);
  t.deepEqual(plane.warnings, ['a filter drops it']);
  kernel.foreign = [];
  await clock.advance(59_000);
  t.deepEqual(plane.warnings, ['a filter drops it']);
  await run(2_000);
  t.deepEqual(plane.warnings, []);
  kernel.failing.set('allowInFirewalls', 1);
  await run(61_000);
  t.regex(plane.warnings.join(), /cannot check for third-party firewall rules/);
  plane.setView(view());
  await run();
  t.is(plane.appliedRevision, 1, 'the rest is done all the same');
});

test('packet filter changes by other programs trigger a prompt check', async (t) => {
  const { plane, kernel, run } = await make();
  plane.setView(view());
  await run();
  kernel.foreign = ['a filter drops it'];
  kernel.calls.length = 0;
  plane.rulesChanged('changed');
  await run();
  t.deepEqual(plane.warnings, ['a filter drops it']);
  t.false(
    kernel.calls.some((call) => call.startsWith('dump')),
    'our own rules are not read',
  );
  kernel.space(undefined).sets = undefined; // Simulate `nft flush ruleset`.
  plane.rulesChanged('lost');
  await run();
  const { sets } = kernel.space(undefined);
  t.deepEqual([...(sets?.get('nodes')?.keys() ?? [])], ['192.0.2.1', '192.0.2.2']);
  const removed = plane.removeAll();
  await run();
  await removed;
  kernel.calls.length = 0;
  plane.rulesChanged('lost');
  await run();
  t.deepEqual(kernel.calls, [], 'a host that has left its cluster stays clean');
});

test('task traffic is counted on request and read from the namespace of its attachment', async (t) => {
  const { plane, kernel, run } = await make();
  plane.setView(view());
  await run();
  for (const made of [
    plane.attach(task('web1', '10.0.1.11'), SIGNAL),
    plane.attach(task('lone'), SIGNAL),
  ]) {
    await run();
    await made;
  }
  const lone = '172.26.0.2';
  t.deepEqual(await plane.traffic(), new Map(), 'nothing is read when nothing is counted');
  t.false(kernel.calls.some((call) => call.startsWith('counters')));
  plane.count(new Set(['web1', 'lone', 'elsewhere']));
  await run();
  for (const [name, address] of [
    [NS, '10.0.1.11'],
    [undefined, lone],
  ] as const) {
    const space = kernel.space(name);
    for (const set of ['requests', 'replies', 'connections']) {
      t.deepEqual([...(space.sets?.get(set) ?? [])], [[address, '']]);
    }
    space.packets.set(`requests ${address}`, 5).set(`connections ${address}`, 2);
  }
  const traffic = { requests: 5, replies: 0, connections: 2 };
  t.deepEqual(Object.fromEntries(await plane.traffic()), { web1: traffic, lone: traffic });
  kernel.failing.set('counters', 2);
  t.deepEqual(await plane.traffic(), new Map(), 'what cannot be read is absent');
  plane.count(new Set());
  await run();
  t.is(kernel.space(NS).sets?.get('requests')?.size, 0);
  await plane.close();
});

test('an ingress port is not forwarded while the host keeps it', async (t) => {
  const { plane, kernel, run } = await make();
  const network = 'ingress00000000000000000';
  plane.keepPorts([{ protocol: 'tcp', port: 22 }]);
  plane.setView(
    view({
      ...plain(),
      networks: [{ id: network, name: 'ingress', vni: 4096, subnet: '10.0.0.0/24', ingress: true }],
      services: [
        {
          ...{ id: 'git', name: 'git', network, vip: '10.0.0.2' },
          ports: [
            [22, 22, 'tcp'],
            [22, 22, 'udp'],
          ],
          tasks: [{ id: 'git1', node: 'node2', address: '10.0.0.11' }],
        },
      ],
    }),
  );
  const forwarded = async () => {
    await run();
    return [...(kernel.space(undefined).sets?.get('ports')?.keys() ?? [])].sort();
  };
  t.deepEqual(await forwarded(), ['udp . 22']);
  plane.keepPorts([]);
  t.deepEqual(await forwarded(), ['tcp . 22', 'udp . 22']);
});

test('connections to a service without backends are held and reported if it opts in', async (t) => {
  const { plane, kernel, run } = await make();
  const ingress = 'ingress00000000000000000';
  const from = (revision: number, ready: boolean, hold = true): PlainView => {
    const plainView = plain(revision);
    const [web] = plainView.services;
    if (web === undefined) throw new Error('no service');
    const tasks = web.tasks.map((each) => ({ ...each, ready }));
    const published = { id: 'web', name: 'web', network: ingress, vip: '10.0.0.2' };
    return {
      ...plainView,
      networks: [
        ...plainView.networks,
        { id: ingress, name: 'ingress', vni: 4096, subnet: '10.0.0.0/24', ingress: true },
      ],
      services: [
        { ...web, hold, tasks },
        {
          ...published,
          hold,
          ports: [[8080, 80, 'tcp']],
          tasks: [{ id: 'web1', node: 'node1', address: '10.0.0.11', ready }],
        },
      ],
    };
  };
  const held = () => ({
    network: [...(kernel.space(NS).sets?.get('knocks')?.keys() ?? [])],
    host: [...(kernel.space(undefined).sets?.get('knocks')?.keys() ?? [])],
    gate: [...(kernel.space(undefined).sets?.get('held')?.keys() ?? [])],
    refused: [...(kernel.space(NS).sets?.get('empty')?.keys() ?? [])],
  });
  plane.setView(view(from(1, true)));
  await run();
  t.deepEqual(held(), { network: [], host: [], gate: [], refused: [] });
  t.false(plane.isHolding);

  plane.setView(view(from(2, false)));
  await run();
  const port = 'tcp . 8080';
  t.deepEqual(held(), { network: ['10.0.1.2'], host: [port], gate: [port], refused: ['10.0.1.2'] });
  t.true(plane.isHolding);
  kernel.space(undefined).packets.set(`knocks ${port}`, 3);
  kernel.space(NS).packets.set('knocks 10.0.1.2', 1);
  t.deepEqual(
    (await plane.heldConnections()).map(({ serviceId, total }) => [serviceId, total]),
    [['web', 3]],
    'a network without tasks here has nobody who could try',
  );
  const wired = plane.attach(task('client', '10.0.1.50'), SIGNAL);
  await run();
  await wired;
  t.deepEqual((await plane.heldConnections()).map(({ total }) => total).sort(), [1, 3]);
  kernel.failing.set('counters', 1);
  t.is((await plane.heldConnections()).length, 1);

  plane.setView(view(from(3, false, false)));
  await run();
  t.deepEqual(held(), { network: [], host: [], gate: [], refused: ['10.0.1.2'] });
  plane.setView(view(from(4, true)));
  await run();
  t.false(plane.isHolding);
  t.deepEqual(await plane.heldConnections(), []);
  await plane.close();
});

test('an unreadable namespace is left unchanged, and a stale namespace name is recreated', async (t) => {
  const before = await make();
  before.plane.setView(view());
  await attached(before, task('web1', '10.0.1.11'));
  await before.plane.close();
  const { kernel } = before;
  const space = kernel.space(NS);

  kernel.failing.set('dump', 1);
  const after = await make(kernel, [task('web1', '10.0.1.11')]);
  after.plane.setView(view());
  await after.run();
  t.is(kernel.space(NS), space, 'its containers keep their network');
  await after.run(60_000);
  t.is(after.plane.appliedRevision, 1, 'it was read later');
  t.is(kernel.space(NS), space);
  await after.plane.close();

  kernel.hollow.add(NS);
  const last = await make(kernel);
  last.plane.setView(view());
  await last.run();
  t.not(kernel.space(NS), space);
  t.is(last.plane.appliedRevision, 1);
  await last.plane.close();
});

test('the VXLAN device is bound to the advertised address only while the host has it', async (t) => {
  const world = await make();
  const source = () => world.kernel.space(NS).links.get('vx')?.vxlan?.local;
  world.plane.setView(view());
  await world.run();
  t.is(source(), '192.0.2.1');
  world.kernel.isBehindNat = true;
  await world.run(60_000);
  t.is(source(), '');
});
