// Tests the permissions and the lifetime of a stack's stored values in a simulated cluster.
import test from 'ava';
import { valuesOf } from '../../../../manager/model/services/stack-values.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { BackupStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  ListReleasesRequest,
  UpdateStackValuesRequest,
} from '../../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const USER = { ...SOCKET_CALLER, way: 'token', role: 'operator', mayUseHosts: false } as const;

function database({ isExternal = false } = {}) {
  const volume = { labels: isExternal ? {} : { [STACK_LABEL]: STACK } };
  const mounts = [{ type: 'volume', source: 'shop_data', target: '/data', volume }];
  const update = { parallelism: 1, order: 'stop-first', monitorNs: 1e8 };
  return spec('db', 'db', { update, rollback: update, task: { container: { mounts } } });
}

async function start() {
  const world = await StackFixture.start();
  const set = (value: string, caller: Caller = SOCKET_CALLER) => {
    const request = { stack: STACK, set: { variables: { KEY: value } } };
    return world.client.callReleases(
      (api) => api.updateValues(UpdateStackValuesRequest.fromPartial(request)),
      caller,
    );
  };
  const removeWithData = async () => {
    const data = await world.client.callReleases((api) =>
      api.listData({ stack: STACK, detail: 'names' }),
    );
    await world.client.callReleases((api) => api.deleteData({ ...data, stack: STACK }));
    return data.valuesKeptBecause;
  };
  await set('secret');
  return { world, set, removeWithData, value: () => valuesOf(world.store, STACK)?.variables.KEY };
}

test('only an operator of the whole stack can read and change its values', async (t) => {
  const { world, set, value } = await start();
  const scoped = (prefixes: string[], labels: string[] = []) => ({
    ...USER,
    scope: [{ prefixes, labels }],
  });
  const get = (caller: Caller, stack = STACK) =>
    world.client.callReleases((api) => api.getValues({ stack }), caller);
  for (const caller of [
    { ...USER, role: 'viewer' } as const,
    scoped(['blog_']),
    scoped(['shop_s']),
    scoped([], ['team=a']),
  ]) {
    await t.throwsAsync(get(caller), { code: 'permission-denied' });
    await t.throwsAsync(set('other', caller), { code: 'permission-denied' });
    t.regex((await get(caller, 'wiki')).obstacle, /not allowed/);
  }
  t.is(value(), 'secret');
  for (const [index, caller] of [
    USER,
    scoped(['shop_']),
    scoped([], [`${STACK_LABEL}=shop`]),
  ].entries()) {
    await set(`value ${index}`, caller);
    t.is((await get(caller)).values?.variables.KEY, `value ${index}`);
  }
});

test('a viewer reads no present or former value in the releases of a stack', async (t) => {
  const { world, set } = await start();
  await world.deploy([
    spec('web', 'web', { task: { container: { env: ['URL=db://a:secret@db'] } } }),
  ]);
  const read = async (caller: Caller) => {
    const request = ListReleasesRequest.fromPartial({ stack: STACK, withSpecs: true });
    const { releases } = await world.client.callReleases((api) => api.list(request), caller);
    return releases[0]?.specs.shop_web?.task?.container?.env.at(-1);
  };
  const viewer = { ...USER, role: 'viewer' } as const;
  t.deepEqual(
    [await read(USER), await read(viewer)],
    ['URL=db://a:secret@db', 'URL=db://a:***@db'],
  );
  await set('changed');
  t.is(await read(viewer), 'URL=db://a:***@db');
  await world.client.callReleases((api) =>
    api.updateValues(UpdateStackValuesRequest.fromPartial({ stack: STACK, unset: ['KEY'] })),
  );
  t.is(await read(viewer), 'URL=db://a:***@db');
  const left = await world.client.callReleases((api) => api.getValues({ stack: STACK }));
  t.like(left, { values: undefined, revision: 0 });
});

test('the deletion of all data includes the values', async (t) => {
  const { world, removeWithData, value } = await start();
  await world.deploy([database()]);
  t.deepEqual([await removeWithData(), value()], ['', undefined]);
});

test('the values stay with an external volume, also after the services are gone', async (t) => {
  const { world, removeWithData, value } = await start();
  await world.deploy([database({ isExternal: true })]);
  for (let attempt = 0; attempt < 2; attempt++) t.regex(await removeWithData(), /volume shop_data/);
  t.is(value(), 'secret');
});

test('the values stay with the backup of a deleted volume', async (t) => {
  const { world, removeWithData, value } = await start();
  await world.deploy([database()]);
  const lastOfVolumes = ['shoal-volume-k3x9-shop_data@h2.p0c1x7ab-20260105T030000Z.backup'];
  const cluster = world.store.cluster();
  if (cluster === undefined) return t.fail();
  await world.cluster.finish(
    world.cluster.requireLeader().writer.write([
      updateAction('cluster', {
        ...cluster,
        backupStatus: BackupStatus.fromPartial({ lastOfVolumes }),
      }),
    ]),
  );
  t.regex(await removeWithData(), /backups of volume shop_data/);
  t.is(value(), 'secret');
});

for (const [title, services, expiresVolumes, expected] of [
  ['keeps the values with a volume', [database()], false, 'secret'],
  ['deletes the values with the volumes', [database()], true, undefined],
  ['deletes the values of a stack without data', [spec('web', 'web')], false, undefined],
] as const) {
  test(`an expiry ${title}`, async (t) => {
    const { world, value } = await start();
    world.cluster.ledger.untracked.add('shop_data');
    await world.deploy([...services], { expiresInMs: 20_000, expiresVolumes });
    await world.cluster.run(60_000);
    t.deepEqual([world.store.count('service'), value()], [0, expected]);
  });
}
