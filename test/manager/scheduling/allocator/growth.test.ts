import test from 'ava';
import { MAX_SUBNETS } from '../../../../manager/scheduling/allocator/growth.ts';
import { runAllocator } from '../../../../manager/scheduling/allocator/runner.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import type { ReadView, Writer } from '../../../../manager/store/types.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { type Network, type Service, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { silentLog } from '../../../../shared/log.ts';
import { type Cidr, cidrsOverlap, parseCidr } from '../../../../shared/model/network/cidr.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { settle } from '../../../support/manual-clock.ts';
import {
  clusterFixture,
  networkFixture,
  nodeFixture,
  serviceFixture,
  taskOf,
  taskSpecFixture,
} from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';
import { type StoreFixture, storeFixture } from '../../../support/store.ts';

const PORT = {
  name: '',
  protocol: 'tcp',
  targetPort: 80,
  publishedPort: 0,
  publishMode: 'ingress',
};
const overlay = (name: string, spec: object = {}) =>
  networkFixture({ spec: { name, driver: 'overlay', ...spec } });
const serviceOn = (...networks: Network[]) =>
  serviceFixture({
    spec: { task: taskSpecFixture({ networks: networks.map(({ id }) => ({ target: id })) }) },
  });
const tasksOf = (service: Service, length: number, fields: object = {}) =>
  Array.from({ length }, () => taskOf(service, fields));
const cidrOf = (text: string) => parseCidr(text) as Cidr;
const subnetsOf = (store: ReadView, { id }: Network) =>
  store.get('network', id)?.ipam.map(({ subnet }) => subnet) ?? [];
const waiting = (store: ReadView) =>
  [...store.all('task')].filter(({ status }) => (status?.state ?? 0) <= TaskState.NEW);

function lead({ store, writer, clock, random }: Omit<StoreFixture, 'writer'> & { writer: Writer }) {
  const stop = new AbortController();
  const ended = runAllocator({ store, writer, clock, random, log: silentLog }, stop.signal);
  return () => {
    stop.abort();
    return ended;
  };
}

async function allocating(
  cluster: Parameters<typeof clusterFixture>[0],
  objects: Parameters<typeof storeFixture>[0],
) {
  const fixture = await storeFixture({ cluster: [clusterFixture(cluster)], ...objects });
  const stop = lead(fixture);
  const write = async (...actions: StoreAction[]) => {
    await fixture.writer.write(actions);
    await fixture.clock.advance(1000);
  };
  const addTasks = (service: Service, count: number) =>
    write(...tasksOf(service, count).map((task) => createAction('task', task)));
  await fixture.clock.advance(1000);
  return { ...fixture, stop, write, addTasks };
}

test('a network gets a larger subnet when three quarters of its addresses are in use', async (t) => {
  const network = overlay('app', { ipv6: true });
  const service = serviceOn(network);
  const { store, stop, addTasks } = await allocating(
    { subnetSize: 28 },
    { network: [network], service: [service] },
  );
  await addTasks(service, 7); // The subnet's own three addresses and the VIP make 11 of 16.
  t.deepEqual(subnetsOf(store, network), ['10.0.0.0/28', 'fd53:686f:6100:1000::/64']);
  await addTasks(service, 1);
  t.deepEqual(subnetsOf(store, network), [
    '10.0.0.0/28',
    'fd53:686f:6100:1000::/64',
    '10.0.0.64/26',
  ]);
  t.is(store.get('network', network.id)?.ipam[2]?.gateway, '10.0.0.65');
  await addTasks(service, 5);
  t.deepEqual([...store.all('task')].at(-1)?.networks[0]?.addresses, [
    '10.0.0.66/26',
    'fd53:686f:6100:1000::f/64',
  ]);
  await stop();
});

test("a network gets its IPv6 subnet from the cluster's range", async (t) => {
  const network = overlay('app', { ipv6: true });
  const spec = { addressRanges: { ranges: { ipv6: 'fd12:3456:7800::/40' } } };
  const service = serviceOn(network);
  const { store, stop, addTasks } = await allocating(
    { spec },
    { network: [network], service: [service] },
  );
  await addTasks(service, 1);
  t.deepEqual(subnetsOf(store, network), ['10.0.0.0/24', 'fd12:3456:7800:1000::/64']);
  await stop();
});

test('a released address is not reused while another subnet has unused addresses', async (t) => {
  const network = overlay('app');
  const service = serviceOn(network);
  const { store, stop, write, addTasks } = await allocating(
    { subnetSize: 28 },
    { network: [network], service: [service] },
  );
  await addTasks(service, 20);
  const [first] = store.all('task');
  await write(removeAction('task', first?.id ?? ''));
  await addTasks(service, 1);
  t.deepEqual([...store.all('task')].at(-1)?.networks[0]?.addresses, ['10.0.0.74/26']);
  await stop();
});

test('thousands of published tasks at once need one further subnet, and report no error', async (t) => {
  const ingress = overlay('ingress', { ingress: true });
  const service = serviceFixture({ spec: { endpoint: { ports: [PORT] } } });
  const task = tasksOf(service, 2500, { ports: [PORT] });
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    network: [ingress],
    service: [service],
    task,
  });
  const errors = new Set<string | undefined>();
  fixture.store.onCommit(({ changes }) => {
    for (const change of changes)
      if (change.table === 'task') errors.add(change.object.status?.err);
  });
  const stop = lead(fixture);
  await fixture.clock.advance(1000);
  t.deepEqual(subnetsOf(fixture.store, ingress), ['10.0.0.0/24', '10.0.16.0/20']);
  t.is(waiting(fixture.store).length, 0);
  t.deepEqual([...errors], ['']);
  await stop();
});

test('a network with a user-specified IPv4 subnet does not grow', async (t) => {
  const network = overlay('app', { ipam: [{ subnet: '10.0.0.0/29' }] });
  const service = serviceOn(network);
  const { store, stop } = await allocating(
    {},
    { network: [network], service: [service], task: tasksOf(service, 5) },
  );
  t.deepEqual(subnetsOf(store, network), ['10.0.0.0/29']);
  t.is(waiting(store)[0]?.status?.err, 'network app has no free address in 10.0.0.0/29');
  await stop();
});

test('a network takes a smaller subnet if it must, and waits while the pools are exhausted', async (t) => {
  const [network, other] = [overlay('app'), overlay('other')];
  const service = serviceOn(network);
  const { store, stop, write } = await allocating(
    { defaultAddressPools: ['10.0.0.0/27'], subnetSize: 29 },
    { network: [network, other], service: [service], task: tasksOf(service, 18) },
  );
  t.is(
    waiting(store)[0]?.status?.err,
    'network app has no free address in 10.0.0.0/29, 10.0.0.16/28, and it cannot grow because there is no free /29 subnet in 10.0.0.0/27: remove a network',
  );
  await write(removeAction('network', other.id));
  t.deepEqual(subnetsOf(store, network), ['10.0.0.0/29', '10.0.0.16/28', '10.0.0.8/29']);
  t.is(waiting(store).length, 0);
  await stop();
});

test('a network stops growing at the maximum number of subnets', async (t) => {
  const network = overlay('app');
  const service = serviceOn(network);
  const defaultAddressPools = Array.from({ length: 40 }, (_, i) => `10.${i}.0.0/29`);
  const { store, stop } = await allocating(
    { defaultAddressPools, subnetSize: 29 },
    { network: [network], service: [service], task: tasksOf(service, 5 * MAX_SUBNETS) },
  );
  t.is(subnetsOf(store, network).length, MAX_SUBNETS);
  t.regex(
    waiting(store)[0]?.status?.err ?? '',
    /cannot grow because it has the maximum of 32 subnets/,
  );
  await stop();
});

test("a new subnet avoids the hosts' addresses and routes", async (t) => {
  const network = overlay('app');
  const service = serviceOn(network);
  const description = {
    features: [...FEATURES],
    dataPathAddress: '10.0.0.70',
    routes: ['10.0.0.128/26'],
  };
  const node = [nodeFixture({ description, status: { address: '10.0.0.70' } })];
  const { store, stop } = await allocating(
    { subnetSize: 28 },
    { node, network: [network], service: [service], task: tasksOf(service, 10) },
  );
  t.deepEqual(subnetsOf(store, network), ['10.0.0.0/28', '10.0.0.192/26']);
  await stop();
});

test('a new leader loads the tasks in several rounds, and follows the commits between them', async (t) => {
  const network = {
    ...overlay('app', { ipam: [{ subnet: '10.0.1.0/29' }] }),
    vni: 4097,
    ipam: [{ subnet: '10.0.1.0/29', gateway: '10.0.1.1', range: '', auxAddresses: {} }],
  };
  const service = serviceOn(network);
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    network: [network],
    service: [service],
  });
  const { store, writer, clock } = fixture;
  const status = { state: TaskState.RUNNING };
  const holders = [2, 3, 4, 5].map((i) =>
    taskOf(service, {
      status,
      networks: [{ networkId: network.id, addresses: [`10.0.1.${i}/29`] }],
    }),
  );
  const early = taskOf(service);
  const tasks = [early, ...tasksOf(service, 10_000, { status, spec: {} }), ...holders];
  for (let at = 0; at < tasks.length; at += 1000) {
    await writer.write(tasks.slice(at, at + 1000).map((task) => createAction('task', task)));
  }
  const stop = lead(fixture);
  await settle();
  t.is(store.get('service', service.id)?.endpoint, undefined, 'the first round only loads');
  await writer.write([removeAction('task', holders[1]?.id ?? '')]);
  await clock.advance(1000);
  t.is(store.get('service', service.id)?.endpoint?.virtualIps[0]?.address, '10.0.1.6/29');
  t.deepEqual(store.get('task', early.id)?.networks[0]?.addresses, ['10.0.1.3/29']);
  await stop();
});

/** Returns a description of the first violated invariant. `seen` has the subnets and addresses at the previous commit. */
function violation(store: ReadView, seen: Map<string, string>): string | undefined {
  const subnets: Cidr[] = [];
  for (const network of store.all('network')) {
    const own = subnetsOf(store, network);
    if (!own.join().startsWith(seen.get(network.id) ?? '')) return `${own} replaced a subnet`;
    seen.set(network.id, own.join());
    for (const subnet of own) {
      if (subnets.some((other) => cidrsOverlap(other, cidrOf(subnet)))) return `${subnet} overlaps`;
      subnets.push(cidrOf(subnet));
    }
  }
  const held = [
    ...[...store.all('service')].flatMap(
      ({ id, endpoint }) => endpoint?.virtualIps.map((vip) => ({ id, ...vip })) ?? [],
    ),
    ...[...store.all('task')].flatMap(({ id, networks }) =>
      networks.map(({ networkId, addresses: [address = ''] }) => ({ id, networkId, address })),
    ),
  ];
  if (new Set(held.map(({ address }) => address)).size < held.length) return 'duplicate address';
  for (const { id, networkId, address } of held) {
    const { base, prefix } = cidrOf(address);
    const own = store.get('network', networkId)?.ipam.map(({ subnet }) => cidrOf(subnet));
    if (!own?.some((one) => one.base === base && one.prefix === prefix))
      return `${address} has no subnet`;
    if ((seen.get(id + networkId) ?? address) !== address) return `${address} replaced an address`;
    seen.set(id + networkId, address);
  }
  return undefined;
}

/** Removes the service of that name, or creates it if there is none. */
async function toggle({ store, writer }: StoreFixture, name: string, networks: Network[]) {
  const stored = store.byName('service', name);
  const task = serviceOn(...networks).spec?.task;
  await writer.write([
    stored
      ? removeAction('service', stored.id)
      : createAction('service', serviceFixture({ spec: { name, task } })),
  ]);
}

/** Returns a writer whose next write has the fate `state.fault`. */
function faultyWriter(writer: Writer) {
  const state: { fault: string; late?: readonly StoreAction[] | undefined } = { fault: 'none' };
  const faulty: Writer = {
    async write(actions) {
      const { fault, late } = state;
      [state.fault, state.late] = ['none', undefined];
      if (late !== undefined) await Promise.allSettled([writer.write(late)]);
      if (fault === 'none') return writer.write(actions);
      if (fault === 'late') state.late = actions;
      if (fault === 'unacknowledged') await writer.write(actions);
      throw new ShoalError(fault === 'rejected' ? 'unavailable' : 'unknown-outcome', fault);
    },
  };
  return { faulty, state };
}

const step = fc.record({
  kind: fc.constantFrom(
    'tasks',
    'tasks',
    'remove',
    'service',
    'toggle',
    'toggle',
    'network',
    'leader',
  ),
  count: fc.integer({ min: 1, max: 25 }),
  /** The fate of the allocator's next write. A late write is committed after the allocator has retried. */
  fault: fc.constantFrom('none', 'none', 'rejected', 'lost', 'unacknowledged', 'late'),
  waitMs: fc.constantFrom(0, 5, 200),
});

test('subnets and addresses stay unique and stable under churn, failed writes and new leaders', async (t) => {
  const property = fc.asyncProperty(
    fc.constantFrom(25, 16),
    fc.array(step, { maxLength: 12 }),
    async (poolPrefix, steps) => {
      const networks = [overlay('a'), overlay('b')];
      const services = [serviceOn(...networks.slice(1)), serviceOn(...networks)];
      const cluster = clusterFixture({
        defaultAddressPools: [`10.0.0.0/${poolPrefix}`],
        subnetSize: 29,
      });
      const fixture = await storeFixture({
        cluster: [cluster],
        network: networks,
        service: services,
      });
      const { store, writer, clock } = fixture;
      const seen = new Map<string, string>();
      let problem: string | undefined;
      store.onCommit(() => {
        problem ??= violation(store, seen);
      });
      const { faulty, state } = faultyWriter(writer);
      let stop = lead({ ...fixture, writer: faulty });
      for (const { kind, count, waitMs, ...next } of steps) {
        state.fault = next.fault;
        const service = services[count % services.length] as Service;
        if (kind === 'tasks')
          await writer.write(tasksOf(service, count).map((task) => createAction('task', task)));
        else if (kind === 'service')
          await writer.write([createAction('service', serviceOn(...networks))]);
        else if (kind === 'toggle') await toggle(fixture, `s${count % 2}`, networks);
        else if (kind === 'network')
          await writer.write([createAction('network', overlay(`n${store.index}`))]);
        else if (kind === 'remove') {
          const gone = [...store.all('task')]
            .slice(0, count)
            .map(({ id }) => removeAction('task', id));
          if (gone.length > 0) await writer.write(gone);
        } else {
          await stop();
          state.late = undefined; // A new leader starts after all earlier entries are applied or discarded.
          stop = lead({ ...fixture, writer: faulty });
        }
        await clock.advance(waitMs);
      }
      await clock.advance(10_000);
      await stop();
      if (problem !== undefined) throw new Error(problem);
      // A task can only be left waiting if the pool is small, and it must then report that.
      return waiting(store).every(
        ({ status }) => poolPrefix === 25 && /no free \/29 subnet/.test(status?.err ?? ''),
      );
    },
  );
  await t.notThrowsAsync(fc.assert(property));
});

test('a name keeps its VIPs under churn, growth, failed writes and new leaders', async (t) => {
  const property = fc.asyncProperty(
    fc.array(step, { minLength: 10, maxLength: 20 }),
    async (steps) => {
      const networks = [overlay('a', { ipv6: true }), overlay('b')];
      const other = serviceOn(...networks);
      // One step cannot fill a /26 before it grows, so no former VIP is ever the last free address.
      const cluster = clusterFixture({ subnetSize: 26 });
      const fixture = await storeFixture({
        cluster: [cluster],
        network: networks,
        service: [other],
      });
      const { store, writer, clock } = fixture;
      const owners = new Map<string, string>();
      const vipsByName = new Map<string, string>();
      let problem: string | undefined;
      store.onCommit(() => {
        for (const { spec, endpoint } of store.all('service')) {
          const name = spec?.name ?? '';
          const vips = endpoint?.virtualIps.map(({ address }) => address);
          if (vips === undefined) continue;
          if ((vipsByName.get(name) ?? vips.join()) !== vips.join())
            problem ??= `${name} moved to ${vips}`;
          vipsByName.set(name, vips.join());
          for (const vip of vips) {
            if ((owners.get(vip) ?? name) !== name) problem ??= `${name} took ${vip}`;
            owners.set(vip, name);
          }
        }
        for (const task of store.all('task')) {
          const taken = task.networks
            .flatMap(({ addresses }) => addresses)
            .find((one) => owners.has(one));
          if (taken !== undefined) problem ??= `a task took ${taken}`;
        }
      });
      const { faulty, state } = faultyWriter(writer);
      let stop = lead({ ...fixture, writer: faulty });
      for (const { kind, count, fault } of steps) {
        state.fault = fault;
        if (kind === 'tasks') {
          await writer.write(
            tasksOf(other, 1 + (count % 12)).map((task) => createAction('task', task)),
          );
        } else if (kind === 'remove') {
          const gone = [...store.all('task')].map(({ id }) => removeAction('task', id));
          if (gone.length > 0) await writer.write(gone);
        } else if (kind === 'leader') {
          await stop();
          state.late = undefined;
          stop = lead({ ...fixture, writer: faulty });
        } else await toggle(fixture, `s${count % 3}`, networks);
        await clock.advance(1000);
      }
      await stop();
      if (problem !== undefined) throw new Error(problem);
      return [...store.all('service')].every(({ endpoint }) => endpoint?.virtualIps.length === 3);
    },
  );
  await t.notThrowsAsync(fc.assert(property));
});
