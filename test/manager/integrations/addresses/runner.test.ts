import test, { type ExecutionContext } from 'ava';
import { addressStatusesFor } from '../../../../manager/api/control/cluster/floating-addresses.ts';
import type {
  AddressProvider,
  Server,
} from '../../../../manager/integrations/addresses/provider.ts';
import { ThrottledError } from '../../../../manager/integrations/dns/provider.ts';
import { addressWait } from '../../../../manager/model/routes/floating-addresses.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { sleep } from '../../../../shared/clock.ts';
import {
  type Cluster,
  ClusterSpec,
  type Node,
  NodeAvailability,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { ManualClock } from '../../../support/manual-clock.ts';
import { ADDRESS, addressFixture } from './leader.ts';

/** Returns a cluster of three nodes in which n1 holds the address. */
async function onLink(t: ExecutionContext) {
  const the = await addressFixture(3);
  t.teardown(the.lead());
  const obey = async (id: string, more = {}) => {
    const { generation } = the.status();
    await the.report(id, { generation, isHeld: true, linkAddress: `link of ${id}`, ...more });
    await the.run(0.1);
  };
  for (const id of the.ids) await the.report(id, {});
  await the.run(1);
  t.like(the.status(), { holderId: 'n1', isActive: false, isClaimed: false });
  await obey('n1');
  t.like(the.status(), { isActive: true, isClaimed: true, problem: '' });
  return { ...the, obey, ...drains(the) };
}

function drains(the: Awaited<ReturnType<typeof addressFixture>>) {
  return {
    drain: (id: string, availability: NodeAvailability = NodeAvailability.DRAIN) =>
      the.changeNode(id, ({ spec }) => ({ spec: { ...spec, availability } })),
    wait: (id: string) => addressWait(the.store, the.store.get('node', id) as Node),
  };
}

test('the address of a lost holder moves at once, prefers a ready node, and does not fail back', async (t) => {
  const the = await onLink(t);
  await the.report('n2', { isUnready: true });
  await the.setUp('n1', false);
  await the.run(0.1);
  t.like(the.status(), { holderId: 'n3', previousId: '', isActive: false });
  await the.obey('n3');
  await the.setUp('n1', true);
  await the.run(60);
  t.like(the.status(), { holderId: 'n3', isActive: true });
});

test('a restart of the daemon moves nothing, and an idle cluster has neither writes nor timers', async (t) => {
  const the = await onLink(t);
  await the.report('n1');
  const { index } = the.store;
  await the.run(600);
  t.like(the.status(), { holderId: 'n1', isActive: true });
  t.deepEqual([the.store.index, the.clock.timers], [index, 0]);
});

test('a drain waits for the consent of the holder, and then for its connections', async (t) => {
  const the = await onLink(t);
  await the.drain('n1');
  await the.run(5);
  t.like(the.status(), { holderId: 'n1', nextId: 'n2', isActive: true });
  t.regex(the.wait('n1') ?? '', /has not moved yet$/);
  await the.obey('n1');
  t.like(the.status(), { holderId: 'n2', previousId: 'n1', previousAddress: 'link of n1' });
  await the.obey('n2');
  await the.drain('n2');
  await the.run(25);
  t.regex(the.wait('n1') ?? '', /finishes its connections/);
  t.like(the.status(), { holderId: 'n2', nextId: '' }, 'a second move waits for the handover');
  await the.run(10);
  t.is(the.wait('n1'), undefined);
  t.like(the.status(), { nextId: 'n3', previousId: '' });
  await the.drain('n3');
  await the.run(1);
  t.like(the.status(), { holderId: 'n2', nextId: '' });
  t.is(the.wait('n2'), undefined, 'no node is better');
});

test('a silent gateway moves the address only if another node reaches it', async (t) => {
  const the = await onLink(t);
  for (const id of the.ids) {
    await the.report(id, { isGatewaySilent: true });
    await the.run(1);
  }
  await the.run(60);
  t.like(the.status(), { holderId: 'n1', nextId: '' });
  await the.report('n3', {});
  await the.run(4);
  t.like(the.status(), { nextId: 'n3' });
});

test('the status names a rival, and the reason why no node can hold the address', async (t) => {
  const the = await onLink(t);
  await the.obey('n1', { rival: '02:00:00:00:00:01' });
  t.is(
    the.status().problem,
    'another machine answers for the address (MAC address 02:00:00:00:00:01)',
  );
  for (const id of the.ids.toReversed()) await the.report(id, { obstacle: 'its link is down' });
  await the.run(1);
  t.like(the.status(), {
    isActive: false,
    problem: 'no node can hold the address (n1: its link is down)',
  });
  await the.report('n2', {});
  await the.run(1);
  t.like(the.status(), { holderId: 'n2', problem: '' });
});

/** A provider in memory, whose server IDs are those of the nodes. */
class Cloud implements AddressProvider {
  server = '';
  /** The servers whose assignments are accepted, but have no effect. */
  ignored: string[] = [];
  error: Error | undefined;
  delayMs = 500;
  calls = 0;
  overlaps = 0;
  #open = 0;
  readonly #clock: ManualClock;

  constructor(clock: ManualClock) {
    this.#clock = clock;
  }

  async get(): Promise<string> {
    this.calls += 1;
    if (this.error) throw this.error;
    return this.server;
  }

  async assign({ id }: Server, signal: AbortSignal): Promise<void> {
    this.overlaps += this.#open++;
    // The request takes effect even if its caller has stopped waiting.
    this.#clock.after(this.delayMs, () => {
      if (!this.ignored.includes(id)) this.server = id;
    });
    await sleep(this.#clock, this.delayMs, signal).finally(() => this.#open--);
  }
}

/** Returns a cluster of three nodes in which the provider already routes the address to n2. */
async function routed(t: ExecutionContext) {
  const the = await addressFixture(3, 'hetzner');
  const cloud = new Cloud(the.clock);
  cloud.server = 'n2';
  for (const id of the.ids) await the.report(id, { serverId: id });
  const stop = the.lead(cloud);
  t.teardown(stop);
  await the.run(1);
  t.like(the.status(), { holderId: 'n2', isActive: true, problem: '' });
  return { ...the, ...drains(the), cloud, stop };
}

test('a provider is checked every minute, and a foreign change is undone', async (t) => {
  const the = await routed(t);
  await the.report('n2');
  await the.run(3_600);
  t.true(the.cloud.calls < 70);
  t.like(the.status(), { holderId: 'n2', isActive: true });
  await the.report('n2', { serverId: 'n2' });
  the.cloud.server = 'other';
  await the.run(62);
  t.is(the.cloud.server, 'n2');
});

test('two moves make one call at a time, and the later one wins (netcup 146)', async (t) => {
  const the = await routed(t);
  the.cloud.delayMs = 5_000;
  await the.setUp('n2', false);
  await the.run(1);
  await the.setUp('n1', false);
  await the.run(12);
  t.deepEqual([the.cloud.server, the.cloud.overlaps], ['n3', 0]);
  t.like(the.status(), { holderId: 'n3', isActive: true });
});

test('a new leader corrects the late request of a former one (netcup 146)', async (t) => {
  const the = await routed(t);
  the.cloud.delayMs = 10_000;
  await the.setUp('n2', false);
  await the.run(1);
  await the.stop();
  the.cloud.delayMs = 500;
  await the.setUp('n1', false);
  t.teardown(the.lead(the.cloud));
  await the.run(9.5);
  t.is(the.cloud.server, 'n1');
  await the.run(10);
  t.is(the.cloud.server, 'n3');
});

test('a leader that cannot commit assigns nothing', async (t) => {
  const the = await routed(t);
  the.consensus.propose = () => Promise.reject(new Error('no quorum'));
  the.cloud.server = 'n3';
  await the.run(120);
  t.is(the.cloud.server, 'n3');
});

test('an accepted assignment without effect is shown, and another node is tried (hcloud-fip-controller 36)', async (t) => {
  const the = await routed(t);
  the.cloud.ignored = ['n1', 'n3'];
  await the.drain('n2');
  await the.run(60);
  t.like(the.status(), { holderId: 'n2', isActive: true });
  t.regex(
    the.wait('n2') ?? '',
    /cannot move the address to n[13]: the provider has accepted the request, but/,
  );
  the.cloud.ignored = ['n1'];
  await the.run(70);
  t.like(the.status(), { holderId: 'n3', isActive: true, problem: '', previousId: '' });
  t.is(the.wait('n2'), undefined);
});

test(`a node receives ${ADDRESS} from a provider only after it has configured the address`, async (t) => {
  const the = await routed(t);
  await the.report('n1');
  await the.setUp('n2', false);
  await the.run(2);
  t.is(the.cloud.server, 'n3');
});

test("the leader waits for as long as the provider's rate limit requires", async (t) => {
  const the = await routed(t);
  the.cloud.error = new ThrottledError('Hetzner answers 429', 300_000);
  await the.run(10);
  const { calls } = the.cloud;
  the.cloud.error = undefined;
  await the.run(280);
  t.is(the.cloud.calls, calls);
  t.like(the.status(), { isActive: true, problem: 'Hetzner answers 429' });
  await the.run(20);
  t.is(the.status().problem, '');
});

test('an address with new settings is not active until the provider has confirmed them', async (t) => {
  const the = await addressFixture(3);
  const cloud = new Cloud(the.clock);
  cloud.server = 'n1';
  cloud.error = new Error('no permission');
  t.teardown(the.lead(cloud));
  for (const id of the.ids) await the.report(id, {});
  await the.run(1);
  await the.report('n1', { generation: the.status().generation, isHeld: true });
  await the.run(1);
  const setProvider = async (provider: string) => {
    const stored = the.store.cluster() as Cluster;
    const addresses = [{ address: ADDRESS, provider }];
    const spec = ClusterSpec.fromPartial({ ...stored.spec, floating: { addresses } });
    const floating = addressStatusesFor(stored, spec);
    await the.writer.write([updateAction('cluster', { ...stored, spec, floating })]);
    return floating;
  };
  t.like(await setProvider(''), [{ isActive: true }]);
  await setProvider('program');
  await the.run(1);
  t.like(the.status(), { holderId: 'n1', isActive: false, problem: 'no permission' });
  cloud.error = undefined;
  await the.run(10);
  t.like(the.status(), { holderId: 'n1', isActive: true });
});
