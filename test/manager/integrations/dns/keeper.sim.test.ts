// The leader's DNS loop with a provider and DNS servers in memory.

import test, { type ExecutionContext } from 'ava';
import { dnsWait, failingNames } from '../../../../manager/model/routes/dns.ts';
import { AddressStatus, FloatingAddress } from '../../../../shared/gen/shoal/v1/address.ts';
import {
  MeshMember,
  MeshPhase,
  MeshReport,
  NodeAvailability,
  type NodeDescription,
  OverlayReach,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { NO_NAME_SERVERS, nameServersOf } from '../../../support/fake-name-servers.ts';
import { dnsFixture, ONE, SHOP, THREE, TWO } from './leader.ts';

const ALL = [ONE, TWO, THREE];
const [FOREIGN, FOREIGN6] = ['198.51.100.7', '2001:db8::99'];

async function published(t: ExecutionContext) {
  const the = await dnsFixture(t);
  await the.route(SHOP);
  const stop = the.keep();
  await the.run(30);
  t.like(the.name(), { origin: 'created', problem: '', verification: 'verified' });
  const describe = (id: string, fields: Partial<NodeDescription>) =>
    the.changeNode(id, ({ description }) => ({
      description: description && { ...description, ...fields },
    }));
  return { ...the, stop, describe };
}

for (const foreign of [FOREIGN, FOREIGN6]) {
  test(`the foreign address ${foreign} stays, and stops no withdrawal`, async (t) => {
    const the = await published(t);
    the.zone.records.set(SHOP, [...ALL, foreign]);
    await the.setUp('n2', false);
    await the.run(2);
    t.deepEqual(the.zone.of(SHOP), [foreign, ONE, THREE].sort());
    t.regex(the.name()?.problem ?? '', /has not written its address/);
    await the.run(80);
    t.deepEqual(the.dns().withdrawn, [], 'a reboot would not wait for the foreign record');
    the.zone.records.set(SHOP, [ONE, THREE]);
    await the.run(65);
    t.like(the.name(), { origin: 'created', problem: '', verification: 'verified' });
  });
}

test('a name is kept without an adoption if it has only addresses of the cluster', async (t) => {
  const the = await dnsFixture(t);
  the.zone.records.set(SHOP, [ONE, TWO]);
  await the.setUp('n2', false);
  const remove = await the.route(SHOP);
  the.keep();
  await the.run(2);
  t.like(the.name(), { origin: 'adopted', problem: '' });
  await remove();
  await the.run(5_000);
  t.deepEqual(the.zone.of(SHOP), [ONE, THREE]);
});

test('a name of another server is left alone, and its adoption lists the deleted addresses', async (t) => {
  const the = await published(t);
  the.zone.records.set(SHOP, [FOREIGN, FOREIGN6]);
  await the.setUp('n2', false);
  await the.run(60);
  t.deepEqual([the.zone.of(SHOP), the.name()?.origin], [[FOREIGN, FOREIGN6], '']);
  await the.setDns({ adopting: [SHOP] });
  await the.run(5);
  t.deepEqual(the.zone.of(SHOP), [ONE, THREE]);
  t.like(the.name(), { origin: 'adopted', problem: '', replaced: [FOREIGN, FOREIGN6] });
});

test('a name without a route loses only the addresses of the cluster', async (t) => {
  const the = await dnsFixture(t);
  const remove = await the.route(SHOP);
  the.keep();
  await the.run(30);
  the.zone.records.set(SHOP, [...ALL, FOREIGN]);
  await remove();
  await the.run(5_000);
  t.deepEqual([the.zone.of(SHOP), the.name()], [[FOREIGN], undefined]);
});

test('DNS servers that keep a lost address are a problem, also for a new leader', async (t) => {
  const the = await published(t);
  the.zone.isStuck = true;
  await the.setUp('n2', false);
  await the.run(60);
  t.deepEqual([the.name()?.verification, failingNames(the.store)], ['waiting', []]);
  await the.run(80);
  t.regex(the.name()?.verificationDetail ?? '', /ns\.example\.net returns .*203\.0\.113\.2/);
  t.deepEqual(the.dns().stale, [{ nodeId: 'n2', hosts: [SHOP] }]);
  await the.stop();
  the.keep();
  await the.run(5);
  t.is(failingNames(the.store).length, 1);
  the.zone.isStuck = false;
  await the.run(65);
  t.deepEqual([the.name()?.verification, the.dns().stale], ['verified', []]);
});

test('a planned stop waits for one TTL after the DNS servers have dropped the address', async (t) => {
  const the = await published(t);
  const isWaiting = () =>
    [the.store.get('node', 'n2') ?? []].flat().some((one) => dnsWait(the.store, one));
  the.zone.isStuck = true;
  await the.changeNode('n2', ({ spec }) => ({
    spec: spec && { ...spec, availability: NodeAvailability.DRAIN },
  }));
  await the.run(100);
  the.zone.isStuck = false;
  await the.run(60);
  t.true(isWaiting());
  await the.run(20);
  t.false(isWaiting());
});

test('records that somebody has deleted return before they count as wrong', async (t) => {
  const the = await published(t);
  await the.run(1_300);
  the.zone.records.clear();
  for (let seconds = 0; seconds < 360; seconds += 10) {
    await the.run(10);
    t.deepEqual(failingNames(the.store), []);
  }
  t.deepEqual(the.zone.of(SHOP), ALL);
});

test('a primary server to which the zone is not delegated is a problem before a node fails', async (t) => {
  const the = await dnsFixture(t);
  await the.setDns({ server: 'primary.example.com' });
  await the.route(SHOP);
  const serversOf = async (_zone: string, at?: string) => [
    at ? 'ns.example.com' : 'old.example.net',
  ];
  the.keep({ openNameServers: () => ({ ...nameServersOf(() => ALL), serversOf }) });
  await the.run(5);
  t.regex(failingNames(the.store)[0]?.verificationDetail ?? '', /delegated to old\.example\.net/);
});

test('a name whose DNS servers cannot be queried is unverified, and is still kept', async (t) => {
  const the = await dnsFixture(t);
  await the.route(SHOP);
  the.keep({ openNameServers: () => NO_NAME_SERVERS });
  await the.run(30);
  await the.setUp('n2', false);
  await the.run(80);
  t.like(the.name(), { verification: 'unverified', problem: '' });
  t.like(the.dns(), { published: [ONE, THREE], withdrawn: [], stale: [] });
  t.deepEqual([the.zone.of(SHOP), the.dns().withdrawn], [[ONE, THREE], []]);
});

test("a proxied name resolves to the proxy's addresses", async (t) => {
  const the = await dnsFixture(t);
  const { zone } = the;
  const read = async (name: { host: string }) => ({ ...(await zone.read(name)), isProxied: true });
  await the.route(SHOP);
  zone.served = new Map();
  the.keep({ openDns: () => ({ read, write: zone.write.bind(zone) }) });
  await the.run(5);
  t.is(the.name()?.verification, 'waiting');
  zone.served.set(SHOP, [FOREIGN]);
  await the.run(10);
  t.is(the.name()?.verification, 'proxied');
  zone.served = zone.records;
  await the.run(310);
  t.is(the.name()?.verification, 'verified');
});

test('an isolated node is withdrawn, but never the last one', async (t) => {
  const the = await published(t);
  for (const [id, left] of [
    ['n3', [ONE, TWO]],
    ['n2', [ONE]],
  ] as const) {
    await the.describe(id, { overlayReach: OverlayReach.SUSPECT });
    await the.run(2);
    t.deepEqual(the.zone.of(SHOP), [...left]);
  }
  await the.describe('n1', { overlayReach: OverlayReach.UNREACHABLE });
  await the.run(2);
  t.true(the.zone.of(SHOP).includes(ONE));
});

const PATHS = [
  ['two nodes without a path or a relay', { n1: { blocked: [3] } }, [TWO]],
  ['a node that no peer reaches', { n1: { failed: [3] }, n2: { failed: [3] } }, [ONE, TWO]],
  ['a failure that only one peer reports', { n1: { failed: [3] } }, ALL],
] as const;
for (const [title, reports, left] of PATHS) {
  test(`the mesh has ${title}`, async (t) => {
    const the = await published(t);
    for (const number of [1, 2, 3]) {
      const id = `n${number}`;
      const report = (reports as Record<string, object>)[id];
      const mesh = MeshMember.fromPartial({ number, phase: MeshPhase.ENFORCED, ...report });
      await the.changeNode(id, () => ({ mesh }));
      await the.describe(id, { mesh: MeshReport.fromPartial({ ...report }) });
    }
    await the.run(2);
    t.deepEqual(the.zone.of(SHOP), [...left]);
  });
}

test('a node that fails again returns later each time', async (t) => {
  const the = await published(t);
  for (const seconds of [10, 40, 160]) {
    await the.setUp('n2', false);
    await the.run(2);
    await the.setUp('n2', true);
    await the.run(seconds - 2);
    t.deepEqual(the.zone.of(SHOP), [ONE, THREE]);
    await the.run(4);
    t.deepEqual(the.zone.of(SHOP), ALL);
  }
});

test('a floating address replaces the nodes in the records once it works, unless it is private', async (t) => {
  const the = await published(t);
  const float = async (address: string, isClaimed: boolean) => {
    await the.changeSpec({ floating: { addresses: [FloatingAddress.fromPartial({ address })] } });
    await the.changeCluster(() => ({
      floating: [AddressStatus.fromPartial({ address, isClaimed })],
    }));
    await the.run(15);
    return the.zone.of(SHOP);
  };
  t.deepEqual(await float('203.0.113.10', false), ALL);
  t.deepEqual(await float('192.168.0.10', true), ALL);
  t.deepEqual(await float('2001:db8::10', true), ['2001:db8::10', ...ALL]);
  t.deepEqual(await float('203.0.113.10', true), ['203.0.113.10']);
  await the.setUp('n2', false);
  await the.run(5);
  t.deepEqual(the.zone.of(SHOP), ['203.0.113.10']);
  await the.changeSpec({ floating: undefined });
  await the.run(15);
  t.deepEqual(the.zone.of(SHOP), [ONE, THREE]);
  t.like(the.name(), { problem: '' });
});
