import test from 'ava';
import { endpointOf } from '../../../../../manager/model/nodes/items.ts';
import { runAllocator } from '../../../../../manager/scheduling/allocator/runner.ts';
import { runOrchestrator } from '../../../../../manager/scheduling/orchestrator/runner.ts';
import { removeAction, updateAction } from '../../../../../manager/store/tables.ts';
import { ListRequest, RemoveRequest } from '../../../../../shared/gen/shoal/v1/control.ts';
import { AttachNetworkRequest } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Node, NodeState, type Task } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../../shared/ids.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { parseCidr } from '../../../../../shared/model/network/cidr.ts';
import { randomInt } from '../../../../../shared/random.ts';
import { controlFixture } from '../../../../support/control.ts';
import { networkFixture, nodeFixture } from '../../../../support/objects.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const never = new AbortController().signal;
const container = (digit: string) => digit.repeat(64);

/** Starts control, the allocator and the orchestrator, with two nodes and a network of six addresses. */
async function leader() {
  const shared = networkFixture({
    spec: {
      name: 'shared',
      driver: 'overlay',
      attachable: true,
      ipam: [{ subnet: '10.5.0.0/29' }],
    },
  });
  const closed = networkFixture({ spec: { name: 'closed', driver: 'overlay' } });
  const nodes = [nodeFixture({}), nodeFixture({})] as const;
  const fixture = await controlFixture({ network: [shared, closed], node: nodes });
  const { store, clock, control } = fixture;
  const stop = new AbortController();
  const deps = { ...fixture, log: silentLog };
  const loops = [runAllocator(deps, stop.signal), runOrchestrator(deps, stop.signal)];
  await clock.advance(1000);
  const settled = async <T>(work: Promise<T>): Promise<T> => {
    work.catch(() => undefined);
    for (let step = 0; step < 5; step++) await clock.advance(1000);
    return work;
  };
  return {
    ...fixture,
    nodes,
    shared,
    attach: (node: Node, request: Partial<AttachNetworkRequest>) =>
      settled(
        control.attachNetwork(
          node.id,
          AttachNetworkRequest.fromPartial({
            id: newId(fixture.random),
            network: 'shared',
            containerId: container('a'),
            containerName: 'one',
            ...request,
          }),
          never,
        ),
      ),
    detach: (node: Node, ...ids: string[]) => control.detachNetwork(node.id, { ids }, never),
    settled,
    held: () =>
      [...store.all('task')].map((task) => task.networks[0]?.addresses[0] ?? 'none').sort(),
    stop: async () => {
      stop.abort();
      await Promise.all(loops);
    },
  };
}

const ID = 'a'.repeat(25);

test('attaching a container allocates an address and names, and is idempotent', async (t) => {
  const { attach, nodes, store, shared, held, stop, control } = await leader();
  const answer = await attach(nodes[0], { id: ID, aliases: ['db', 'one'] });
  t.deepEqual(answer.addresses, ['10.5.0.2/29']);
  t.is(answer.network?.id, shared.id);
  t.true(answer.revision > 0 && answer.revision <= store.index);
  const task = store.get('task', ID) as Task;
  const endpoint = endpointOf(task, shared.id, true);
  t.is(endpoint?.name, 'one');
  t.deepEqual(endpoint?.hostNames, ['one', 'aaaaaaaaaaaa', 'db']);
  t.is(endpoint?.nodeId, nodes[0].id);
  t.deepEqual(
    (await attach(nodes[0], { id: ID, aliases: ['db', 'one'] })).addresses,
    answer.addresses,
  );
  t.deepEqual(held(), ['10.5.0.2/29']);
  // A renamed container keeps its address.
  await attach(nodes[0], { id: ID, containerName: 'two' });
  t.is(endpointOf(store.get('task', ID) as Task, shared.id, true)?.name, 'two');
  t.deepEqual(held(), ['10.5.0.2/29']);
  const listed = await control.list(ListRequest.fromPartial({ kind: 'task' }));
  t.deepEqual(listed.objects, [], 'it is no task for those who look at tasks');
  await stop();
});

test("a rejected attachment returns Docker's error message and leaves no state behind", async (t) => {
  const { attach, nodes, detach, held, stop } = await leader();
  const rows = [
    [{ network: 'closed' }, 'permission-denied', 'network closed not manually attachable'],
    [{ network: 'ingress' }, 'permission-denied', 'network ingress not manually attachable'],
    [{ network: 'nowhere' }, 'not-found', 'network nowhere not found'],
    [{ id: 'short' }, 'invalid-argument', 'invalid attachment ID "short"'],
    [
      { address: '10.6.0.2' },
      'failed-precondition',
      'invalid config for network shared: invalid endpoint settings:\nno configured subnet contains IP address 10.6.0.2',
    ],
    [{ address: '10.5.0.1' }, 'failed-precondition', 'Address already in use'],
  ] as const;
  for (const [request, code, message] of rows) {
    await t.throwsAsync(attach(nodes[0], request), { code, message });
  }
  t.deepEqual(held(), []);
  t.deepEqual((await attach(nodes[0], { id: ID, address: '10.5.0.5' })).addresses, ['10.5.0.5/29']);
  const other = { containerId: container('b'), address: '10.5.0.5' };
  await t.throwsAsync(attach(nodes[1], other), { message: 'Address already in use' });
  // Another node can neither take over nor remove the attachment.
  await t.throwsAsync(attach(nodes[1], { id: ID }), { code: 'permission-denied' });
  await detach(nodes[1], ID);
  t.deepEqual(held(), ['10.5.0.5/29']);
  await detach(nodes[0], ID, ID, 'gone');
  t.deepEqual((await attach(nodes[1], other)).addresses, ['10.5.0.5/29'], 'it is free at once');
  await stop();
});

test('a container that reattaches after a power loss can request its previous address', async (t) => {
  const { attach, nodes, held, stop } = await leader();
  await attach(nodes[0], { address: '10.5.0.4' });
  t.deepEqual((await attach(nodes[0], { address: '10.5.0.4' })).addresses, ['10.5.0.4/29']);
  t.deepEqual(held(), ['10.5.0.4/29']);
  await stop();
});

test('an attached container blocks network removal, and attachments are deleted with their host', async (t) => {
  const { attach, nodes, control, writer, clock, store, held, stop, settled } = await leader();
  await attach(nodes[0], { id: ID });
  await attach(nodes[1], { containerId: container('b') });
  const remove = () =>
    settled(control.remove(RemoveRequest.fromPartial({ kind: 'network', id: 'shared' })));
  await t.throwsAsync(remove(), { message: /^network shared is in use by task / });
  await writer.write([removeAction('node', nodes[1].id)]);
  await clock.advance(1000);
  t.deepEqual(held(), ['10.5.0.2/29']);
  // A node that is down keeps its attachments for a day, because it can return with its containers.
  const node = store.get('node', nodes[0].id) as Node;
  const status = { state: NodeState.DOWN, message: '', address: '' };
  await writer.write([updateAction('node', { ...node, status })]);
  await clock.advance(23 * 3600_000);
  t.deepEqual(held(), ['10.5.0.2/29']);
  await clock.advance(2 * 3600_000);
  t.deepEqual(held(), []);
  await remove();
  t.is(store.get('network', 'shared'), undefined);
  await stop();
});

/**
 * Checks that no address is assigned twice or leaked. Containers on two nodes attach and detach at random, and the
 * result is compared with a simple model.
 */
for (let seed = 1; seed <= 5; seed++) {
  test(`attachment addresses are unique and are released again, seed ${seed}`, async (t) => {
    const random = new SeededRandom(seed);
    const { attach, detach, nodes, held, stop } = await leader();
    const has = new Map<string, { node: Node; address: string }>();
    for (let step = 0; step < 40; step++) {
      const node = nodes[randomInt(random, 0, 2)] ?? nodes[0];
      const [first] = [...has].sort(() => random.next() - 0.5);
      if (first !== undefined && random.next() < 0.4) {
        await detach(first[1].node, first[0]);
        has.delete(first[0]);
      } else {
        const id = newId(random);
        const address = random.next() < 0.5 ? '' : `10.5.0.${randomInt(random, 2, 7)}`;
        const taken = new Set([...has.values()].map((one) => one.address));
        const isFree = address === '' ? taken.size < 5 : !taken.has(`${address}/29`);
        const containerId = Buffer.from(random.bytes(32)).toString('hex');
        const asked = attach(node, { id, address, containerId });
        if (isFree) {
          const [given = ''] = (await asked).addresses;
          t.false(taken.has(given));
          t.true(parseCidr(given) !== undefined && (address === '' || given === `${address}/29`));
          has.set(id, { node, address: given });
        } else {
          await t.throwsAsync(asked, { code: 'failed-precondition' });
        }
      }
      t.deepEqual(held(), [...has.values()].map(({ address }) => address).sort());
    }
    await stop();
  });
}
