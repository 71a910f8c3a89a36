import test from 'ava';
import { AuditLog } from '../../../../../manager/api/audit/audit-log.ts';
import { AuthorizedControl } from '../../../../../manager/api/control/authorized-control.ts';
import { listRoutes } from '../../../../../manager/integrations/traffic/route-status.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { CreateRequest, UpdateClusterRequest } from '../../../../../shared/gen/shoal/v1/control.ts';
import type { HttpIngressSettings } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { Task } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { listensOnNoRoute } from '../../../../../shared/model/serving/serving.ts';
import { FEATURES } from '../../../../../shared/version-gates/table.ts';
import { controlFixture } from '../../../../support/control.ts';
import { memoryAudit } from '../../../../support/memory-audit.ts';
import { nodeFixture, serviceFixture, storeObject, taskOf } from '../../../../support/objects.ts';

const USERS = `ann:$2y$05$${'a'.repeat(53)}\n`;
const TASK = { container: { image: 'web:1' } };

const route = (host: string, options: Readonly<Record<string, string>> = {}) =>
  Object.fromEntries(
    Object.entries({ host, ...options }).map(([key, value]) => [`shoal.http.${key}`, value]),
  );
const publishing = (publishedPort: number, fields: object = {}) => ({
  endpoint: { ports: [{ targetPort: 80, publishedPort, ...fields }] },
});

async function setUp(objects: Parameters<typeof controlFixture>[0] = {}) {
  const the = await controlFixture(objects);
  const { control, store, consensus, clock } = the;
  const audit = new AuditLog(memoryAudit(), clock, silentLog).by('h1');
  return {
    ...the,
    async update(name: string, spec: object, rollback = false) {
      const { id, meta } = await the.service(name);
      await the.updateService(id, meta?.version, { name, ...spec }, { rollback });
      return await the.service(name);
    },
    configure(httpIngress: Partial<HttpIngressSettings> | undefined) {
      const { meta, spec } = store.cluster() ?? {};
      return the.updateCluster({ version: meta?.version ?? 0, spec: { ...spec, httpIngress } });
    },
    /** Creates a service as an operator whose scope is the prefix of the service's name. */
    createAsTeam(name: string, labels: object) {
      const scope = [{ prefixes: [name.replace(/_.*/, '_')], labels: [] }];
      const caller: Caller = {
        ...SOCKET_CALLER,
        role: 'operator',
        way: 'token',
        mayUseHosts: false,
        scope,
      };
      const object = storeObject('service', { spec: { name, labels, task: TASK } });
      return new AuthorizedControl({ control, store, consensus, audit }, caller).create(
        CreateRequest.fromPartial({ object }),
      );
    },
  };
}

test('a host name and path belong to one service, also for concurrent requests and rollbacks', async (t) => {
  const { createService, update } = await setUp();
  const outcomes = await Promise.allSettled(
    ['a', 'b'].map((name) => createService({ name, labels: route('x.test') })),
  );
  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
  await createService({ name: 'b', labels: route('x.test', { path: '/api' }) });
  const taken = { message: /the route x\.test\/api is already in use by service 'b'/ };
  await t.throwsAsync(update('a', { labels: route('X.test', { path: '/api/' }) }), taken);
  await update('a', { labels: route('y.test') });
  await update('b', { labels: route('x.test') });
  await t.throwsAsync(update('a', {}, true), { message: /x\.test\/ is already in use/ });
});

test('a host name that redirects has the same conflict and scope rules', async (t) => {
  const { createService, createAsTeam } = await setUp();
  const redirect = { 'redirect-to': 'https://x.test' };
  await createAsTeam('a_web', route('www.x.test', redirect));
  await t.throwsAsync(createService({ name: 'b', labels: route('www.x.test') }), {
    message: /already in use/,
  });
  await t.throwsAsync(createAsTeam('b_web', route('www.x.test', { path: '/login', ...redirect })), {
    message: /outside the scope/,
  });
});

test('a task that does not listen is detected despite a route that redirects', (t) => {
  const serviceLabels = {
    ...route('x.test', { port: '3000' }),
    'shoal.http.www.host': 'www.x.test',
    'shoal.http.www.redirect-to': 'https://x.test',
  };
  t.true(
    listensOnNoRoute(
      Task.fromPartial({ serviceLabels, status: { closedPorts: { ports: [3000] } } }),
    ),
  );
});

test('the previous routes stay reserved while an update can roll back', async (t) => {
  const { createService, update } = await setUp();
  await createService({ name: 'a', labels: route('x.test') });
  const next = { update: { failureAction: 'rollback' }, task: { container: { image: 'web:2' } } };
  await update('a', { ...next, labels: route('y.test') });
  await t.throwsAsync(createService({ name: 'b', labels: route('x.test') }), {
    message: /reserved for a rollback of service 'a'/,
  });
  await t.notThrowsAsync(update('a', {}, true));
});

test('the previous routes stay reserved while a canary analysis can roll back', async (t) => {
  const { createService, update } = await setUp();
  await createService({ name: 'a', labels: route('x.test') });
  const labels = { ...route('y.test'), 'shoal.update-canary-analysis': '1m' };
  await update('a', { labels, task: { container: { image: 'web:2' } } });
  await t.throwsAsync(createService({ name: 'b', labels: route('x.test') }), {
    message: /reserved for a rollback of service 'a'/,
  });
});

for (const setting of ['defaultRoute', 'defaultCertificate'] as const) {
  test(`${setting} needs a route, and no team can take over its host name`, async (t) => {
    const { configure, createAsTeam, createService, remove } = await setUp();
    await t.throwsAsync(configure({ [setting]: 'x.test' }), {
      message: /no route has the host name x\.test/,
    });
    await createAsTeam('red_web', route('x.test'));
    await t.throwsAsync(configure({ [setting]: 'x.test/' }), { message: /must be .* host name/ });
    await configure({ [setting]: 'X.test' });
    await createAsTeam('red_api', route('x.test', { path: '/api' }));
    await t.throwsAsync(createAsTeam('blue_web', route('x.test', { path: '/b' })), {
      message: /outside the scope/,
    });
    for (const name of ['red_web', 'red_api']) await remove('service', name);
    await t.throwsAsync(createAsTeam('blue_web', route('x.test')), {
      code: 'permission-denied',
      message: /reserved as the cluster's default/,
    });
    await configure({ [setting]: 'x.test', httpPort: 8080 });
    await createService({ labels: route('x.test') });
  });
}

test('only an administrator chooses the default route', async (t) => {
  const { control, store, consensus, clock, createService } = await setUp();
  await createService({ labels: route('x.test') });
  const audit = new AuditLog(memoryAudit(), clock, silentLog).by('h1');
  const chooseAs = async (role: Caller['role']) => {
    const { meta, spec } = store.cluster() ?? {};
    const request = {
      version: meta?.version ?? 0,
      spec: { ...spec, httpIngress: { defaultRoute: 'x.test' } },
    };
    const caller: Caller = { ...SOCKET_CALLER, role, way: 'token' };
    await new AuthorizedControl({ control, store, consensus, audit }, caller).updateCluster(
      UpdateClusterRequest.fromPartial(request),
    );
  };
  await t.throwsAsync(chooseAs('operator'), { code: 'permission-denied' });
  await chooseAs('admin');
  t.is(store.cluster()?.spec?.httpIngress?.defaultRoute, 'x.test');
});

test('only the first route replaces tasks', async (t) => {
  const { createService, update } = await setUp();
  await createService({ name: 'a' });
  t.is((await update('a', { labels: route('x.test') })).specVersion, 2);
  t.is(
    (await update('a', { labels: route('y.test', { port: '81', sticky: 'true' }) })).specVersion,
    2,
  );
  t.is((await update('a', {})).specVersion, 2);
});

test('the first route makes the update order automatic', async (t) => {
  const stored = serviceFixture({ spec: { name: 'old', labels: route('old.test'), task: TASK } });
  const { createService, update, service } = await setUp({ service: [stored] });
  await createService({ name: 'a', labels: route('a.test') });
  await createService({ name: 'b' });
  t.true((await service('a')).automaticOrder);
  t.falsy((await service('b')).automaticOrder);
  t.true((await update('b', { labels: route('b.test') })).automaticOrder);
  t.falsy((await update('old', { labels: route('new.test') })).automaticOrder);
});

test('a route is rejected for a service that the proxies cannot reach', async (t) => {
  const { createService, remove } = await setUp();
  const labels = route('x.test');
  for (const [spec, message] of [
    [{ mode: { $case: 'globalJob', value: {} } }, /a job cannot have an HTTP route/],
    [{ endpoint: { mode: 'dnsrr' } }, /dnsrr/],
    [{ task: { ...TASK, networks: [{ target: 'host' }] } }, /the network "host"/],
    [{ labels: route('x.test:80') }, /shoal\.http\.host "x\.test:80" is not valid/],
  ] as [object, RegExp][]) {
    await t.throwsAsync(createService({ labels, ...spec }), { message });
  }
  await createService({ labels });
  await t.throwsAsync(remove('network', 'ingress'), { message: /service web .* depends on it/ });
  await remove('service', 'web');
  await remove('network', 'ingress');
  await t.throwsAsync(createService({ labels }), { message: /no ingress network is present/ });
});

test('the ingress network cannot be removed under the tasks of a removed route', async (t) => {
  const service = serviceFixture();
  const task = taskOf(service, { serviceLabels: route('x.test') });
  const { remove } = await setUp({ service: [service], task: [task] });
  await t.throwsAsync(remove('network', 'ingress'), { message: /in use by task/ });
});

test('the ports of the proxies and published ports exclude each other', async (t) => {
  const { createService, update, configure } = await setUp();
  const labels = route('x.test');
  await createService({ name: 'edge', ...publishing(443, { publishMode: 'host' }) });
  await t.throwsAsync(createService({ labels }), { message: /need port '443'.*service 'edge'/ });
  await t.throwsAsync(update('edge', { labels, ...publishing(443) }), {
    message: /by the proxies/,
  });
  await update('edge', { labels });
  await t.throwsAsync(createService(publishing(80)), { message: /port '80' .* by the proxies/ });
  await createService({ name: 'quic', ...publishing(443, { protocol: 'udp' }) });
  await createService({ name: 'other', ...publishing(8080) });
  await t.throwsAsync(configure({ httpPort: 8080 }), { message: /service 'other'/ });
  const outcomes = await Promise.allSettled([
    configure({ httpPort: 81 }),
    createService(publishing(81)),
  ]);
  t.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
  await createService(publishing(80));
});

test('the settings are validated, and survive an update that omits them', async (t) => {
  const { configure, store } = await setUp();
  for (const [settings, message] of [
    [{ httpPort: 443 }, /cannot both use port 443/],
    [{ httpPort: 70_000 }, /from 1 to 65535/],
    [{ httpPort: 2377 }, /reserved for the cluster/],
    [{ httpsPort: 30_443 }, /reserved for published ports/],
    [{ constraints: ['edge'] }, /constraint expected one operator/],
    [{ trustedProxies: ['lb.example'] }, /"lb\.example" is not valid/],
    [{ proxyProtocol: true }, /only from trusted proxies/],
  ] as [object, RegExp][]) {
    await t.throwsAsync(configure(settings), { message });
  }
  await configure({ httpPort: 8080 });
  await configure(undefined);
  t.is(store.cluster()?.spec?.httpIngress?.httpPort, 8080);
});

test('the secrets of a route must be usable, and cannot be removed', async (t) => {
  const { createService, createFile, remove } = await setUp();
  const create = (options: Record<string, string>) =>
    createService({ labels: route('x.test', options) });
  await t.throwsAsync(create({ certificate: 'tls' }), { message: /secret not found: tls/ });
  await createFile('secret', 'plain', 'ann:password');
  await t.throwsAsync(create({ 'basic-auth': 'plain' }), { message: /secret plain .*: line 1/ });
  await createFile('secret', 'users', USERS);
  await create({ 'basic-auth': 'users' });
  await t.throwsAsync(remove('secret', 'users'), {
    message: /in use by the following service: web/,
  });
});

test('the htpasswd files of all routes have a common limit', async (t) => {
  const { createFile, createService, update } = await setUp();
  const guarded = (name: string, secret: string) => ({
    name,
    labels: route(`${name}.test`, { 'basic-auth': secret }),
  });
  for (const [name, letter] of Object.entries({ a: 'a', b: 'b', c: 'c', copy: 'a' })) {
    const lines = Array.from({ length: 70 }, (_, i) => `u${i}:$2y$10$${letter.repeat(53)}`);
    await createFile('secret', name, lines.join('\n'));
  }
  await createFile('secret', 'small', USERS);
  for (const name of ['a', 'b', 'copy', 'small']) await createService(guarded(name, name));
  const refused = { code: 'failed-precondition', message: /more than 10 s to load the htpasswd/ };
  await t.throwsAsync(createService(guarded('c', 'c')), refused);
  await t.throwsAsync(update('small', guarded('small', 'c')), refused);
  await update('b', guarded('b', 'c'));
});

test("a team cannot use another team's host names or secrets", async (t) => {
  const { createAsTeam, createFile, createService } = await setUp();
  await createAsTeam('shop_web', route('shop.example.com,*.shop.test'));
  await createAsTeam('shop_api', route('shop.example.com,a.shop.test', { path: '/api' }));
  for (const labels of [
    route('shop.example.com'),
    route('shop.example.com', { path: '/login' }),
    route('*.example.com'),
    route('b.shop.test'),
    route('*.shop.test', { path: '/login' }),
  ]) {
    const error = await t.throwsAsync(createAsTeam('blog_web', labels), {
      code: 'permission-denied',
    });
    t.notRegex(error.message, /shop_/);
  }
  await createFile('secret', 'shop_users', USERS);
  for (const option of ['basic-auth', 'certificate']) {
    await t.throwsAsync(
      createAsTeam('blog_web', route('blog.example.com', { [option]: 'shop_users' })),
      {
        code: 'permission-denied',
      },
    );
  }
  await createAsTeam('shop_admin', route('admin.example.com', { 'basic-auth': 'shop_users' }));
  await createAsTeam('blog_web', route('blog.example.com'));
  await createService({ name: 'status', labels: route('shop.example.com', { path: '/status' }) });
  const outcomes = await Promise.allSettled([
    createAsTeam('shop_new', route('new.test', { path: '/a' })),
    createAsTeam('blog_new', route('new.test', { path: '/b' })),
  ]);
  t.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);
});

test("a team can neither use nor replace another team's authentication service", async (t) => {
  const { createAsTeam, createService } = await setUp();
  const guarded = (host: string, target: string) =>
    route(host, { 'forward-auth': `http://${target}:4180/` });
  const denied = { code: 'permission-denied', message: /forward authentication/ };
  await createAsTeam('shop_web', guarded('shop.test', 'shop_auth'));
  for (const target of ['shop_auth', 'auth']) {
    await t.throwsAsync(createAsTeam('blog_web', guarded('blog.test', target)), denied);
  }
  await createService({ name: 'wiki', labels: guarded('wiki.test', 'login') });
  await createService({ name: 'docs', labels: guarded('docs.test', 'shop_auth') });
  await t.throwsAsync(createAsTeam('login', {}), denied);
  await createAsTeam('shop_auth', {});
});

test('the list of routes explains an unreachable target of forward-auth', async (t) => {
  const { createService, update, store } = await setUp();
  const traffic = {
    recent: () => undefined,
    recentSince: () => undefined,
    queue: () => undefined,
    isSilent: () => false,
    healthOf: () => undefined,
  };
  const problem = () => listRoutes(store, traffic).routes[0]?.portProblem ?? '';
  await createService({ labels: route('a.test', { 'forward-auth': 'http://auth:4180/' }) });
  t.regex(problem(), /target auth does not exist/);
  await createService({ name: 'auth', labels: route('b.test') });
  t.regex(problem(), /no route with port 4180/);
  await update('auth', { labels: route('b.test', { port: '4180' }) });
  t.is(problem(), '');
});

test('labels that an earlier version stored do not prevent updates', async (t) => {
  const labels = { 'shoal.http.router': 'x' };
  const { update } = await setUp({
    service: [serviceFixture({ spec: { name: 'a', labels } })],
  });
  await update('a', { labels, task: { container: { image: 'web:2' } } });
  await t.throwsAsync(update('a', { labels: { ...labels, ...route('x.test') } }), {
    message: /router is unknown/,
  });
});

test('constraints that would stop all proxies are rejected', async (t) => {
  const node = nodeFixture({
    spec: { labels: { edge: 'true' } },
  });
  const { configure, createService } = await setUp({ node: [node] });
  await createService({ labels: route('x.test') });
  await t.throwsAsync(configure({ constraints: ['node.labels.egde==true'] }), {
    message: /no node meets/,
  });
  await t.notThrowsAsync(configure({ constraints: ['node.labels.edge==true'] }));
});

test('a new route is rejected only if no proxy node has a supported HAProxy', async (t) => {
  const node = (hostname: string, haproxyProblem?: string) =>
    nodeFixture({
      description: { hostname, features: [...FEATURES], ...(haproxyProblem && { haproxyProblem }) },
    });
  const old = node('h1', 'HAProxy 2.4.24 is too old');
  const spec = { name: 'a', labels: route('x.test') };
  await t.throwsAsync((await setUp({ node: [old] })).createService(spec), {
    message: /no node can serve HTTP routes: on h1, HAProxy 2\.4\.24 is too old/,
  });
  await t.notThrowsAsync((await setUp({ node: [old, node('h2')] })).createService(spec));
});

test('a user with a scope gets DNS records only for delegated names', async (t) => {
  const { store, createAsTeam, updateCluster } = await setUp();
  const dns = { provider: 'program', zones: ['x.test'], ttlSeconds: 60, delegated: ['*.a.x.test'] };
  const { meta, spec } = store.cluster() ?? {};
  await updateCluster({ version: meta?.version ?? 0, spec: { ...spec, dns } });
  for (const host of ['mail.x.test', 'x.test', 'deep.pr1.a.x.test'])
    await t.throwsAsync(createAsTeam('a_web', route(host)), { message: /--delegate/ }, host);
  await createAsTeam('a_web', route('pr1.a.x.test'));
  await createAsTeam('a_other', route('y.test'));
});

test('a service records the host names that users with a scope have added, while a rollback can restore them', async (t) => {
  const { createAsTeam, createService, service, update } = await setUp();
  await createService({ name: 'b_web', labels: route('*.b.test'), task: TASK });
  t.is((await service('b_web')).scopedHosts, undefined);
  await createAsTeam('a_web', route('*.a.test'));
  const namesAfter = async (hosts: string) =>
    (await update('a_web', { labels: route(hosts), task: TASK })).scopedHosts?.names;
  for (const hosts of ['*.a.test,one.test', 'two.test', 'three.test'])
    t.deepEqual(await namesAfter(hosts), ['*.a.test']);
  t.is(await namesAfter('four.test'), undefined);
});
