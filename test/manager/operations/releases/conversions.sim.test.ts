// Tests conversions as steps of a release. The simulation's oracle checks every write and every stop.
import test, { type ExecutionContext } from 'ava';
import { updateAction } from '../../../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { ClusterSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import { type DeployOptions, STACK } from '../../../sim/operations/client.ts';
import { failureReport } from '../../../sim/operations/outcome.ts';
import { type Shop, withShop } from '../../../sim/operations/scripts/conversions.ts';
import { FOLLOW } from '../../../sim/operations/scripts/story.ts';
import { stackSpec } from '../../../sim/operations/specs.ts';

const VOLUMES = ['data', 'files'];
const to = (convertTo: string, volumes = VOLUMES) => ({
  conversions: volumes.map((volume) => ({ volume, convertTo })),
});
const deploy = (shop: Shop, image: string, options: DeployOptions) =>
  shop.deploy([stackSpec('db', image, { data: VOLUMES, labels: FOLLOW })], options);
const summary = (shop: Shop, count: number) =>
  shop
    .history()
    .slice(0, count)
    .map(({ kind, state }) => `${kind} ${state}`)
    .reverse();

function story(title: string, run: (t: ExecutionContext, shop: Shop) => Promise<void>): void {
  test(title, async (t) =>
    t.is(failureReport(await withShop(1, undefined, (shop) => run(t, shop))), undefined),
  );
}

story(
  'a conversion alone is a release, which a repeated request joins and the history shows',
  async (t, shop) => {
    for (let attempt = 0; attempt < 2; attempt++) await deploy(shop, 'db:2', to('replicated'));
    await shop.world.run(500);
    const request = { stack: STACK, number: 3, withSpecs: false, withSource: false };
    const status = async () => (await shop.callReleases((api) => api.list(request))).releases[0];
    t.regex((await status())?.waiting[0]?.text ?? '', /^converting volume/);
    shop.world.changeLeader();
    await shop.untilSettled();
    t.deepEqual(
      [shop.history().length, summary(shop, 1), shop.records.length],
      [3, ['deploy deployed'], 2],
    );
    const [first] = (await status())?.transfers ?? [];
    t.like(first, { kind: 'conversion', from: 'data', to: 'replicated' });
    t.regex(first?.setAside ?? '', /^data-outdated-/);
    await shop.failOver();
  },
);

for (const kind of ['replicated', 'local']) {
  story(`--atomic undoes the conversion to ${kind}`, async (t, shop) => {
    if (kind === 'local') await shop.convert('replicated').then(() => shop.untilSettled());
    const before = shop.records.length;
    await deploy(shop, 'db:bad', { ...to(kind), atomic: true });
    await shop.world.until('the conversion', () => shop.records.length !== before);
    await shop.untilSettled();
    t.deepEqual(
      [summary(shop, 2), shop.records.length],
      [['deploy failed', 'undo deployed'], before],
    );
  });
}

for (const [title, backup, expectedGib] of [
  ['emptying', '', 1],
  ['restoring', 'shoal-volume-k3x9-data-20260105T030000Z.backup', 2],
] as const) {
  story(`${title} a replicated volume needs no space for its former size`, async (t, shop) => {
    const { world } = shop;
    await shop.convert('replicated').then(() => shop.untilSettled());
    const [volume, cluster] = [world.store.byName('volume', 'data'), world.store.cluster()];
    if (!volume?.spec || !volume.replication || !cluster) throw new Error('the volume is missing');
    const sizeBytes = 2 ** 42;
    const spec = { ...volume.spec, requiredBytes: sizeBytes };
    const replication = { ...volume.replication, sizeBytes, capacityBytes: sizeBytes };
    const backupSchedule = { target: '/backups', schedule: '0 0 29 2 *' };
    world.commit('test', [
      updateAction('volume', { ...volume, spec, replication }),
      updateAction('cluster', {
        ...cluster,
        spec: ClusterSpec.fromPartial({ ...cluster.spec, backupSchedule }),
      }),
    ]);
    // The ledger would report the replaced content as lost writes.
    await shop.update('shop_db', (old) => ({
      ...old,
      mode: { $case: 'replicated', value: { replicas: 0 } },
    }));
    await shop.replaceVolumes({ id: 'replacement', volumes: [{ volume: 'data', backup }] });
    await world.until('the replacement', () => shop.conversion?.phase === 'done');
    t.is(world.store.byName('volume', 'data')?.replication?.sizeBytes, expectedGib * 2 ** 30);
  });
}

story(
  'a deployment converts the volumes of a removed service, and finds their data',
  async (t, shop) => {
    await shop.convert('replicated').then(() => shop.untilSettled());
    await shop.remove('service', shop.world.store.byName('service', 'shop_db')?.id ?? '');
    await shop.world.run(20_000);
    await deploy(shop, 'db:2', to('local'));
    await shop.untilSettled();
    t.deepEqual([summary(shop, 1), shop.records.length], [['deploy deployed'], 0]);
  },
);

story('a cancelled release cancels its conversion', async (t, shop) => {
  await deploy(shop, 'db:3', to('replicated'));
  await shop.world.run(500);
  await shop.callReleases((api) => api.cancel({ stack: STACK }));
  await shop.untilSettled();
  t.deepEqual([shop.conversion?.phase, shop.records.length], ['failed', 0]);
});

story('a conversion that fails changes no service', async (t, shop) => {
  await deploy(shop, 'db:3', to('replicated'));
  await shop.world.run(500);
  await shop.replaceVolumes({ id: shop.conversion?.id ?? '', cancel: true });
  await shop.untilSettled();
  t.regex(shop.history()[0]?.message ?? '', /^cannot convert volume data, files: it was cancelled/);
  t.is(shop.ready('shop_db')[0]?.spec?.container?.image, 'db:2');
});

story('a conversion needs the permission for hosts, and a known kind', async (_, shop) => {
  const caller = { ...SOCKET_CALLER, role: 'operator', mayUseHosts: false } as const;
  await shop.refused(deploy(shop, 'db:2', { ...to('replicated'), caller }), /host/);
  const scoped = { ...caller, mayUseHosts: true, scope: [{ prefixes: ['shop_'], labels: [] }] };
  await shop.refused(deploy(shop, 'db:2', { ...to('replicated'), caller: scoped }), /use volume/);
  await shop.refused(deploy(shop, 'db:2', to('')), /to replicated or to local/);
});

story('the members of a group are converted one at a time, also by an undo', async (t, shop) => {
  const names = ['a', 'b', 'c'];
  const labels = { ...FOLLOW, [AVAILABILITY_GROUP_LABEL]: 'db' };
  const members = names.map((name) => stackSpec(name, 'db:1', { data: [name], labels }));
  const replicated = () => names.filter((name) => shop.world.store.byName('volume', name)).length;
  await shop.release(members);
  await shop.deploy([...members, stackSpec('web', 'web:bad')], {
    ...to('replicated', names),
    atomic: true,
  });
  await shop.world.until('the conversions', () => replicated() === 3);
  await shop.untilReleased();
  t.deepEqual([summary(shop, 2), replicated()], [['deploy failed', 'undo deployed'], 0]);
});
