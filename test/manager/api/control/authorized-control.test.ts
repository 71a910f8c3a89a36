import test from 'ava';
import { AuditLog } from '../../../../manager/api/audit/audit-log.ts';
import { AuthorizedControl } from '../../../../manager/api/control/authorized-control.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { AuditQuery } from '../../../../shared/gen/shoal/v1/access.ts';
import {
  CreateRequest,
  GetRequest,
  ListChunk,
  ListRequest,
  RemoveRequest,
  UpdateClusterRequest,
  UpdateRequest,
  WatchRequest,
} from '../../../../shared/gen/shoal/v1/control.ts';
import { LogSubscription } from '../../../../shared/gen/shoal/v1/logs.ts';
import { type StoreObject, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ListRoutesResponse } from '../../../../shared/gen/shoal/v1/route_status.ts';
import { silentLog } from '../../../../shared/log.ts';
import { controlFixture } from '../../../support/control.ts';
import { memoryAudit } from '../../../support/memory-audit.ts';
import { nodeFixture, storeObject, taskFixture } from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';

const viewer: Caller = {
  ...SOCKET_CALLER,
  name: 'ann',
  role: 'viewer',
  mayUseHosts: false,
  way: 'token',
  from: '10.0.0.7',
};
const shop = [{ prefixes: ['shop_'], labels: [] }];
const operator: Caller = { ...viewer, name: 'olga', role: 'operator', scope: shop };

async function setUp() {
  const the = await controlFixture({ node: [nodeFixture()] });
  const audit = new AuditLog(memoryAudit(), the.clock, silentLog);
  const { control, store, consensus } = the;
  const by = (caller: Caller) =>
    new AuthorizedControl({ control, store, consensus, audit: audit.by('h1') }, caller);
  const lines = async () => {
    const found = await audit.read(AuditQuery.fromPartial({}));
    return found.map(({ who, from, host, action, kind, name, result }) =>
      [who, from, host, action, kind, name, result].join(' '),
    );
  };
  return { ...the, by, lines };
}

const object = (kind: string, spec: object) => storeObject(kind, { spec });
const serviceObject = (
  name: string,
  container: object = {},
  task: object = {},
  rest: object = {},
) =>
  object('service', {
    name,
    task: { container: { image: 'web:1', ...container }, ...task },
    ...rest,
  });
const nameOf = (object: StoreObject | undefined): string => {
  const value = object?.kind?.value;
  return value !== undefined && 'spec' in value && value.spec && 'name' in value.spec
    ? value.spec.name
    : '';
};
const isDenied = (error: unknown) => isShoalError(error, 'permission-denied');

/** Service settings that an operator with the scope `shop_` is denied, with the expected error. */
const REACHING: readonly [string, object, object, RegExp][] = [
  [
    'a host directory',
    { mounts: [{ type: 'bind', source: '/etc', target: '/e' }] },
    {},
    /the mount of \/etc/,
  ],
  [
    'a host directory through volume options',
    {
      mounts: [
        {
          type: 'volume',
          source: 'shop_x',
          target: '/e',
          volume: { driverOptions: { type: 'none', o: 'bind', device: '/' } },
        },
      ],
    },
    {},
    /the options of volume shop_x/,
  ],
  [
    "another team's volume",
    { mounts: [{ type: 'volume', source: 'blog_db', target: '/e' }] },
    {},
    /use volume "blog_db"/,
  ],
  ['a capability', { capabilityAdd: ['CAP_SYS_ADMIN'] }, {}, /the capability CAP_SYS_ADMIN/],
  [
    'an unconfined seccomp profile',
    { privileges: { seccompMode: 'unconfined' } },
    {},
    /non-default security profile/,
  ],
  ['the host network', {}, { networks: [{ target: 'host' }] }, /the host network/],
  [
    'the Splunk token of the host',
    {},
    { logDriver: { options: { 'splunk-url': 'http://127.0.0.1:1' } } },
    /the log option splunk-url/,
  ],
  [
    'the AWS keys of the host',
    {},
    { logDriver: { name: 'awslogs', options: { 'awslogs-endpoint': 'http://127.0.0.1:1' } } },
    /the log option awslogs-endpoint/,
  ],
  ["another team's network", {}, { networks: [{ target: 'blog_net' }] }, /use network "blog_net"/],
  [
    "another team's secret",
    { secrets: [{ secretName: 'blog_password' }] },
    {},
    /use secret "blog_password"/,
  ],
  [
    "another team's config",
    { configs: [{ configName: 'blog_conf' }] },
    {},
    /use config "blog_conf"/,
  ],
];

for (const [what, container, task, reason] of REACHING) {
  test(`an operator cannot give a service ${what}`, async (t) => {
    const the = await setUp();
    await the.createNetwork({ name: 'blog_net', driver: 'overlay' });
    await the.createFile('secret', 'blog_password');
    await the.createFile('config', 'blog_conf');
    const { index } = the.store;
    const request = { object: serviceObject('shop_web', container, task) };
    const error = await t.throwsAsync(() => the.by(operator).create(request));
    t.true(isDenied(error), String(error));
    t.regex(error.message, reason);
    t.is(the.store.index, index);
    const id = await the.by(operator).create({ object: serviceObject('shop_web') });
    const stored = the.store.byName('service', 'shop_web');
    t.is(id.kind?.value.id, stored?.id);
    const update = UpdateRequest.fromPartial({
      id: stored?.id ?? '',
      version: stored?.meta?.version ?? 0,
      ...request,
    });
    t.true(isDenied(await t.throwsAsync(() => the.by(operator).update(update))));
  });
}

test('an operator can change objects in its scope, but cannot relabel objects into or out of it', async (t) => {
  const the = await setUp();
  const byLabel: Caller = { ...operator, scope: [{ prefixes: [], labels: ['team=a'] }] };
  const mine = { labels: { team: 'a' } };
  await the.by(byLabel).create({ object: serviceObject('mine', {}, {}, mine) });
  await the.createService({ name: 'others' });
  const change = (name: string, rest: object) => {
    const stored = the.store.byName('service', name);
    const update = {
      id: name,
      version: stored?.meta?.version ?? 0,
      object: serviceObject(name, {}, {}, rest),
    };
    return the.by(byLabel).update(UpdateRequest.fromPartial(update));
  };
  t.true(isDenied(await t.throwsAsync(() => change('others', mine))));
  t.true(isDenied(await t.throwsAsync(() => change('mine', { labels: {} }))));
  await change('mine', { ...mine, mode: { $case: 'replicated', value: { replicas: 3 } } });
  const remove = (id: string) =>
    the.by(byLabel).remove(RemoveRequest.fromPartial({ kind: 'service', id }));
  t.true(isDenied(await t.throwsAsync(() => remove('others'))));
  await remove('mine');
  t.is(the.store.byName('service', 'mine'), undefined);
});

test("an operator can scale a service with an administrator's bind mount, but cannot change its image", async (t) => {
  const the = await setUp();
  const container = { mounts: [{ type: 'bind', source: '/srv', target: '/s' }] };
  await the.by(SOCKET_CALLER).create({ object: serviceObject('shop_files', container) });
  const change = (more: object, rest: object) => {
    const stored = the.store.byName('service', 'shop_files');
    const object = serviceObject('shop_files', { ...container, ...more }, {}, rest);
    const version = stored?.meta?.version ?? 0;
    return the
      .by(operator)
      .update(UpdateRequest.fromPartial({ id: 'shop_files', version, object }));
  };
  await change({}, { mode: { $case: 'replicated', value: { replicas: 3 } } });
  t.true(isDenied(await t.throwsAsync(() => change({ image: 'other:1' }, {}))));
  const command = { labels: { 'shoal.pre-stop': 'cat /s/key' } };
  t.true(isDenied(await t.throwsAsync(() => change({}, command))));
});

test("the task summary and the task pages omit tasks outside the caller's scope", async (t) => {
  const the = await setUp();
  for (const name of ['shop_web', 'blog']) {
    await the.createService({ name });
    const serviceId = the.store.byName('service', name)?.id ?? '';
    const status = { state: TaskState.PENDING, err: `${name} waits` };
    const task = taskFixture({ serviceId, serviceName: name, nodeId: name, status });
    await the.writer.write([createAction('task', task)]);
  }
  const { nodes, problems } = await the.by(operator).taskSummary();
  t.deepEqual(
    nodes.map(({ nodeId }) => nodeId),
    ['shop_web'],
  );
  t.deepEqual(
    problems.map(({ reason }) => reason),
    ['1 pending: shop_web waits'],
  );
  const page = await the.by(operator).taskPage({ search: '', filter: 'all', offset: 0, limit: 9 });
  t.deepEqual([page.all, ...page.tasks.map(({ serviceName }) => serviceName)], [1, 'shop_web']);
});

test('a scoped caller sees all nodes and networks, but no services, tasks, secrets or configs of others', async (t) => {
  const the = await setUp();
  for (const name of ['shop_web', 'blog']) {
    await the.createService({ name });
    await the.createFile('secret', `${name}_key`);
  }
  const names = async (kind: string) => {
    const chunks = await the.by(operator).listChunks(ListRequest.fromPartial({ kind }));
    const objects = [...chunks].flatMap((bytes) => ListChunk.decode(bytes).objects);
    return objects.map(nameOf);
  };
  t.deepEqual(await names('service'), ['shop_web']);
  t.deepEqual(await names('secret'), ['shop_web_key']);
  t.deepEqual(await names('network'), ['ingress']);
  t.is((await names('node')).length, 1);
  const get = (id: string) => the.by(operator).get(GetRequest.fromPartial({ kind: 'service', id }));
  t.true(isDenied(await t.throwsAsync(() => get('blog'))));
  t.is((await get('shop_web')).object?.kind?.$case, 'service');
  const stop = new AbortController();
  const seen: string[] = [];
  const watch = the.by(operator).watch(WatchRequest.fromPartial({}), stop.signal);
  const watching = (async () => {
    for await (const { events } of watch) {
      for (const { object } of events) {
        seen.push(nameOf(object));
        stop.abort();
      }
    }
  })().catch((error: unknown) => {
    if (!stop.signal.aborted) throw error;
  });
  await the.createService({ name: 'blog2' });
  await the.createService({ name: 'shop_api' });
  await watching;
  t.deepEqual(seen, ['shop_api']);
  const blog = the.store.byName('service', 'blog')?.id ?? '';
  const logs = LogSubscription.fromPartial({ selector: { serviceIds: [blog] } });
  t.true(isDenied(t.throws(() => the.by(operator).checkLogs(logs))));
});

test('join tokens are shown only to administrators, and secret data is never shown', async (t) => {
  const the = await setUp();
  t.is((await the.by(operator).getCluster()).managerToken, '');
  t.regex((await the.by({ ...viewer, role: 'admin' }).getCluster()).managerToken, /^SWMTKN-1-/);
  await the.createFile('secret', 'shop_key', 'hidden');
  const request = GetRequest.fromPartial({ kind: 'secret', id: 'shop_key' });
  for (const caller of [operator, { ...viewer, role: 'admin' } as const, SOCKET_CALLER]) {
    const { object } = await the.by(caller).get(request);
    t.is(object?.kind?.$case === 'secret' ? object.kind.value.spec?.data.length : -1, 0);
  }
});

test('an operator cannot configure event sinks or the identity provider', async (t) => {
  const the = await setUp();
  for (const label of ['shoal.event-sink', 'shoal.sign-in']) {
    const config = object('config', {
      name: 'shop_x',
      labels: { [label]: '' },
      data: Buffer.from('{}'),
    });
    t.true(isDenied(await t.throwsAsync(() => the.by(operator).create({ object: config }))));
  }
});

test('changes are audited with their result, including denied ones, and reads are not', async (t) => {
  const the = await setUp();
  await the.by(operator).create({ object: serviceObject('shop_web') });
  await t.throwsAsync(() => the.by(operator).create({ object: serviceObject('blog') }));
  await t.throwsAsync(() => the.by(SOCKET_CALLER).create({ object: serviceObject('shop_web') }));
  await the.by(viewer).get(GetRequest.fromPartial({ kind: 'service', id: 'shop_web' }));
  await the
    .by(SOCKET_CALLER)
    .remove(RemoveRequest.fromPartial({ kind: 'service', id: 'shop_web' }));
  t.deepEqual(await the.lines(), [
    'olga 10.0.0.7 h1 create service shop_web done',
    'olga 10.0.0.7 h1 create service blog permission-denied',
    'root  h1 create service shop_web already-exists',
    'root  h1 remove service shop_web done',
  ]);
});

test('no request from a viewer changes the cluster state', async (t) => {
  const the = await setUp();
  await the.createService({ name: 'web' });
  await the.createFile('secret', 'key');
  await the.createFile('config', 'conf');
  await the.createNetwork({ name: 'net', driver: 'overlay' });
  const kinds = fc.constantFrom('service', 'secret', 'config', 'network', 'node');
  const reference = fc.constantFrom('web', 'key', 'conf', 'net', 'new', '');
  const spec = fc.record({ name: reference, labels: fc.dictionary(fc.string(), fc.string()) });
  const request = fc.record({
    call: fc.constantFrom('create', 'update', 'remove', 'cluster'),
    kind: kinds,
    id: reference,
    spec,
    version: fc.nat(20),
    rollback: fc.boolean(),
    prefixes: fc.array(reference, { maxLength: 2 }),
    rotate: fc.boolean(),
  });
  await t.notThrowsAsync(
    fc.assert(
      fc.asyncProperty(
        request,
        async ({ call, kind, id, spec, version, rollback, prefixes, rotate }) => {
          const before = the.store.index;
          const scope = prefixes.length === 0 ? [] : [{ prefixes, labels: [] }];
          const control = the.by({ ...viewer, scope });
          const changed = object(kind, spec);
          const calls = {
            create: () => control.create(CreateRequest.fromPartial({ object: changed })),
            update: () =>
              control.update(UpdateRequest.fromPartial({ id, version, rollback, object: changed })),
            remove: () => control.remove(RemoveRequest.fromPartial({ kind, id, force: rollback })),
            cluster: () =>
              control.updateCluster(
                UpdateClusterRequest.fromPartial({ version, rotateManagerToken: rotate }),
              ),
          };
          const refused = await calls[call]().then(
            () => false,
            () => true,
          );
          return refused && the.store.index === before;
        },
      ),
      { seed: 7, numRuns: 300 },
    ),
  );
});

test('a plan omits tasks that the caller is not allowed to see', async (t) => {
  const { by, control } = await setUp();
  const planned = {
    ...{ serviceName: 'shop_web', tasks: [], moreTasks: 0, kept: 0, note: '' },
    displaced: ['shop_batch.1', 'blog_db.2'].map((name) => ({
      name,
      from: 'h1',
      to: '',
      reason: 'r',
    })),
  };
  for (const name of ['shop_batch', 'blog_db']) {
    await control.create(CreateRequest.fromPartial({ object: serviceObject(name) }));
  }
  control.planService = async () => planned;
  const change = { $case: 'create', value: { object: serviceObject('shop_web') } } as const;
  const namesFor = async (caller: Caller) =>
    (await by(caller).planService({ change })).displaced.map(({ name }) => name);
  t.deepEqual(await namesFor(SOCKET_CALLER), ['shop_batch.1', 'blog_db.2']);
  t.deepEqual(await namesFor(operator), ['shop_batch.1', 'a task outside your scope']);
});

test('a driver-backed secret requires the permission to use hosts', async (t) => {
  const the = await setUp();
  const request = { object: object('secret', { name: 'shop_key', driver: { name: 'vault' } }) };
  await t.throwsAsync(() => the.by(operator).create(request), { code: 'permission-denied' });
  t.is(nameOf(await the.by({ ...operator, mayUseHosts: true }).create(request)), 'shop_key');
});

test('an operator can create overlay networks, but not networks on host interfaces', async (t) => {
  const the = await setUp();
  const create = (driver: string) =>
    the.by(operator).create({ object: object('network', { name: `shop_${driver}`, driver }) });
  await create('overlay');
  t.true(isDenied(await t.throwsAsync(() => create('macvlan'))));
});

test("the list of routes omits services outside the caller's scope", async (t) => {
  const the = await setUp();
  const routes = [];
  for (const name of ['shop_web', 'blog']) {
    routes.push({ serviceName: name, serviceId: await the.createService({ name }) });
  }
  const listed = ListRoutesResponse.fromPartial({ routes });
  const namesFor = (caller: Caller) =>
    the
      .by(caller)
      .routes(listed)
      .routes.map(({ serviceName }) => serviceName);
  t.deepEqual(namesFor(operator), ['shop_web']);
  t.deepEqual(namesFor(viewer), ['shop_web', 'blog']);
});

test('a check authorizes each change on top of the earlier ones, and leaves no trace', async (t) => {
  const { by, store, lines } = await setUp();
  const using = (name: string) => ({ secrets: [{ secretName: name }] });
  const objects = [
    object('secret', { name: 'shop_key', data: Buffer.from('text') }),
    serviceObject('shop_web', using('shop_key')),
    serviceObject('shop_web'),
    serviceObject('blog_web'),
    serviceObject('shop_root', { mounts: [{ type: 'bind', source: '/', target: '/host' }] }),
  ];
  const changes = objects.map(
    (each) => ({ kind: { $case: 'create', value: { object: each } } }) as const,
  );
  const before = store.index;
  const { errors, features } = await by(operator).checkChanges({ changes });
  t.deepEqual(
    errors.map(({ index }) => index),
    [2, 3, 4],
  );
  t.regex(errors[2]?.message ?? '', /host/);
  t.true(features.includes('volume-copies'));
  t.deepEqual([store.index, await lines()], [before, []]);
});
