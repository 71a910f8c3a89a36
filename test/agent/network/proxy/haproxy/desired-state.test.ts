import { hash } from 'node:crypto';
import test from 'ava';
import { BackendPool } from '../../../../../agent/network/proxy/haproxy/backend-pool.ts';
import { renderFiles } from '../../../../../agent/network/proxy/haproxy/config.ts';
import { DesiredState } from '../../../../../agent/network/proxy/haproxy/desired-state.ts';
import { layoutOf } from '../../../../../agent/network/proxy/haproxy/layout.ts';
import {
  applyChanges,
  parseProcesses,
  parseStats,
  parseStickTable,
  readWorker,
} from '../../../../../agent/network/proxy/haproxy/runtime-api.ts';
import { Tables } from '../../../../../agent/network/proxy/haproxy/tables.ts';
import { isUsableLogin, pemBundleOf } from '../../../../../agent/network/proxy/haproxy/validate.ts';
import type { ProxyUpdate } from '../../../../../agent/network/proxy/types.ts';
import { HttpIngressSettings } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { silentLog } from '../../../../../shared/log.ts';
import fc, { anyCharacter } from '../../../../support/properties.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const layout = layoutOf({ directory: '/run/proxy', socketDirectory: '/run/sockets' });
const options = {
  layout,
  listeners: { http: [3], https: [4], internal: '0.0.0.0:1087' },
  threads: 1,
  haproxy: { text: '2.6.12', major: 2, minor: 6 },
};
const HASH = `$6$salt$${'a'.repeat(86)}`;

/** Returns the desired state, a model of the worker, and a function that returns the commands for an update. */
function model() {
  const state = new DesiredState(
    new BackendPool(),
    (text) => hash('sha256', text).slice(0, 24),
    silentLog,
  );
  const worker = {
    tables: new Tables(),
    disabled: new Set<string>(),
    loaded: new Map(),
    certificates: new Set<string>(),
    removed: { certificates: 0 },
  };
  const apply = async (update: ProxyUpdate) => {
    const sent: string[] = [];
    const run = async (commands: readonly string[]) => {
      sent.push(...commands);
      return commands.map(() => '');
    };
    state.update(update);
    await applyChanges(
      run,
      layout,
      worker,
      state.tables.takeChanges(worker.tables),
      () => undefined,
    );
    return sent;
  };
  return { state, worker, apply };
}

test('a change among 1,000 routes needs only its own commands', async (t) => {
  const { apply } = model();
  const service = (index: number, tasks = [1], hold = false) =>
    serviceOf([routeOf(`s${index}.test`, 80)], tasks, { hold });
  const all = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`s${i}`, service(i)]));
  await apply(updateOf(all, { complete: true }));
  t.deepEqual(await apply(updateOf(all, { complete: true })), []);
  t.deepEqual(await apply(updateOf({ s7: service(7, [1], true) })), []);
  const verbs = async (tasks: number[]) =>
    (await apply(updateOf({ s7: service(7, tasks) }))).map((each) => each.split(' b7/')[0]);
  t.deepEqual(await verbs([2]), ['add server', 'enable server', 'disable server']);
  // The server still exists, and can have the limit of an earlier queue.
  t.deepEqual(await verbs([1, 2]), [
    'set weight',
    'set maxconn server',
    'enable server',
    'set weight',
    'set maxconn server',
  ]);
});

test('an update does not give a removed route’s backend to another route', async (t) => {
  const { state, apply } = model();
  const service = (name: string) => serviceOf([routeOf(`${name}.test`, 80)]);
  const names = Array.from({ length: state.pool.size }, (_, i) => `s${i}`);
  await apply(updateOf(Object.fromEntries(names.map((name) => [name, service(name)]))));
  await apply(updateOf({ s0: undefined, next: service('next') }));
  t.is(state.useOf('b0'), undefined);
  t.is(state.pool.size, 2 * names.length);
});

test('a route that starts to compress moves to another backend, and the pool grows for it', async (t) => {
  const { state, apply } = model();
  const service = (name: string, compress: boolean) =>
    serviceOf([routeOf(`${name}.test`, 80, { compress })]);
  const names = Array.from({ length: 128 }, (_, i) => `s${i}`);
  await apply(updateOf(Object.fromEntries(names.map((name) => [name, service(name, false)]))));
  await apply(updateOf({ s0: service('s0', true) }));
  t.deepEqual([state.useOf('b0'), state.useOf('b1000000')?.serviceId], [undefined, 's0']);
  await apply(updateOf({ next: service('next', false) }));
  t.deepEqual([state.useOf('b0')?.serviceId, state.pool.size], ['next', 128]);
  await apply(
    updateOf(Object.fromEntries(names.slice(0, 33).map((name) => [name, service(name, true)]))),
  );
  t.deepEqual([state.useOf('b1000032')?.serviceId, state.pool.size], ['s32', 256]);
});

test('routes with the same users share one list, which the last route removes', async (t) => {
  const { state, apply } = model();
  const basicAuth = { secret: 'users', hashes: { ann: HASH } };
  const service = (host: string) => serviceOf([routeOf(host, 80, { basicAuth })]);
  for (const [services, lists] of [
    [{ a: service('a.test'), b: service('b.test') }, 1],
    [{ b: undefined }, 1],
    [{ a: service('c.test') }, 1],
    [{ a: undefined }, 0],
  ] as const) {
    await apply(updateOf(services));
    t.is(state.tables.of('users').size, lists);
  }
});

test('any sequence of updates results in the same tables as one complete update', async (t) => {
  const ids = ['a', 'b', 'c'] as const;
  const service = (id: string) =>
    fc
      .record({
        hosts: fc.subarray(['x.test', '*.x.test'], { minLength: 1 }),
        allow: fc.subarray(['10.0.0.0/7', '::/0']),
        sticky: fc.boolean(),
        tasks: fc.subarray([1, 2, 3]),
        taskIds: fc.subarray(['t1', 't2']),
        hold: fc.boolean(),
      })
      .map(({ tasks, taskIds, hold, ...fields }) =>
        serviceOf([routeOf('', 80, { ...fields, path: id === 'a' ? '/' : `/${id}` })], tasks, {
          hold,
          canary: { taskIds, share: 0.1 },
        }),
      );
  const change = fc.record(
    Object.fromEntries(ids.map((id) => [id, fc.option(service(id), { nil: undefined })])),
    { requiredKeys: [] },
  );
  // The choice of backends depends on the order of the updates, so their owners replace their names.
  const contents = (tables: Tables) =>
    Array.from(tables.entries(), (entry) =>
      entry.join(' ').replace(/\bb\d+\b/g, (name) => `${tables.of('owners').get(name)}`),
    ).sort();
  await fc.assert(
    fc.asyncProperty(fc.array(fc.tuple(change, fc.boolean())), async (steps) => {
      const [stepwise, atOnce] = [model(), model()];
      let services = {};
      for (const [changed, complete] of steps) {
        services = complete ? changed : { ...services, ...changed };
        await stepwise.apply(updateOf(changed, { complete }));
      }
      await atOnce.apply(updateOf(services, { complete: true }));
      t.deepEqual(contents(stepwise.state.tables), contents(atOnce.worker.tables));
      // The worker keeps unused allow lists.
      const allowed = stepwise.worker.tables.of('allowed');
      for (const key of allowed.keys())
        if (!stepwise.state.tables.of('allowed').has(key)) allowed.delete(key);
      t.deepEqual(contents(stepwise.worker.tables), contents(atOnce.worker.tables));
    }),
  );
});

const hostile = fc
  .array(
    fc.oneof(
      fc.constantFrom(...'\n\r\t\0 ;#"\'\\$%{}|,<', '<<\n', '$HOME', 'INJECTED'),
      fc.string({ unit: anyCharacter, maxLength: 2 }),
    ),
    { minLength: 1, maxLength: 4 },
  )
  .map((parts) => `${parts.join('')} INJECTED`);

test('no value can inject configuration or runtime commands', async (t) => {
  const strings = {
    id: 'site',
    name: 'default',
    host: 'a.test',
    path: '/a',
    protocol: 'h2c',
    range: '10.0.0.0/8',
    user: 'ann',
    hash: HASH,
    task: 't1',
    address: '10.0.0.1',
    token: 'token',
    answer: 'token.key',
    peer: '10.0.0.0/8',
  };
  await fc.assert(
    fc.asyncProperty(hostile, fc.nat(12), async (text, position) => {
      for (const [field, valid] of Object.entries(strings)) {
        const v = { ...strings, [field]: valid.slice(0, position) + text + valid.slice(position) };
        const route = routeOf(v.host, 80, {
          name: v.name,
          path: v.path,
          protocol: v.protocol,
          sticky: true,
          allow: [v.range],
          basicAuth: { secret: text, hashes: { [v.user]: v.hash } },
        });
        const service = {
          ...serviceOf([route], [], { serviceName: text }),
          backends: new Map([[v.task, v.address]]),
        };
        const { state, apply } = model();
        const commands = await apply(
          updateOf(
            { [v.id]: service },
            {
              settings: HttpIngressSettings.create({ trustedProxies: [v.peer] }),
              challenges: new Map([[v.token, v.answer]]),
            },
          ),
        );
        const files = renderFiles(options, state.tables, 1, 'version');
        t.false(
          [...commands, ...files.values()].some((each) => each.includes('INJECTED')),
          field,
        );
        t.deepEqual(
          commands.filter(
            (each) =>
              !/^(add map \S+ \S+ \S+|(add|enable) server .*)$/.test(each) ||
              /[^\w ./:*|,+=-]/.test(each),
          ),
          [],
        );
      }
    }),
  );
});

test('a certificate is reduced to PEM blocks, which cannot end the payload of a command', (t) => {
  const block = (label: string, body: string) =>
    `-----BEGIN ${label}-----\n${body}\n-----END ${label}-----\n`;
  const body = fc.oneof(hostile, fc.stringMatching(/^[A-Za-z \n\r]{0,200}$/));
  fc.assert(
    fc.property(hostile, body, (text, inner) => {
      const keyPem = text + block('PRIVATE KEY', 'AAAA') + text;
      const chainPem = `${block('CERTIFICATE', inner)}\n\n${text}${block('CERTIFICATE', 'AAAA')}`;
      t.regex(
        pemBundleOf({ host: 'a.test', keyPem, chainPem }) ?? '',
        /^((-----[A-Z ]+-----|[A-Za-z0-9+/=]{1,64})\n)+$/,
      );
    }),
  );
  t.is(
    pemBundleOf({
      host: 'a.test',
      keyPem: block('PRIVATE KEY', 'AAAA'),
      chainPem: block('CERTIFICATE', 'A'.repeat(15_000)),
    }),
    undefined,
  );
});

test('accepts only password hashes that are supported and quick to verify', (t) => {
  const digest = 'a'.repeat(53);
  for (const [prefix, expected] of [
    ['$2y$05$', true],
    ['$2b$12$', true],
    ['$2y$13$', false],
    ['$5$salt$', true],
    ['$6$rounds=656000$salt$', true],
    ['$6$rounds=1000000$salt$', false],
    ['$y$j9T$salt$', true],
    ['$apr1$salt$', false],
    ['{SHA}', false],
    ['', false],
  ] as const) {
    t.is(isUsableLogin('ann', prefix + digest), expected, prefix);
  }
});

test('the parsers of the runtime API accept any output', async (t) => {
  const words = fc.constantFrom(
    '\n',
    ' ',
    ',',
    '#',
    '0x1',
    'b1',
    'b1,BACKEND,',
    'worker',
    'master',
    '7',
    ' key=b1 ',
    'conn_cnt=',
  );
  await fc.assert(
    fc.asyncProperty(fc.array(fc.oneof(words, fc.string()), { maxLength: 40 }), async (parts) => {
      const output = parts.join('');
      for (const parse of [parseProcesses, parseStats, parseStickTable])
        t.notThrows(() => parse(output));
      await t.notThrowsAsync(readWorker(async (commands) => commands.map(() => output), layout));
    }),
  );
});

test('routes wait for slow work in steps, and keep leading to the current tasks meanwhile', (t) => {
  const { state } = model();
  const capacity = { backends: 128, hasRealm: () => false };
  const site = (task: number, fields = {}) =>
    serviceOf([routeOf('a.test', 80 + task, fields)], [task]);
  state.update(updateOf({ site: site(1) }), capacity);
  const large = (name: string) =>
    serviceOf(
      [routeOf('', 80, { hosts: Array.from({ length: 500 }, (_, i) => `h${i}.${name}.test`) })],
      [],
    );
  const guarded = site(2, { basicAuth: { secret: 'users', hashes: { ann: HASH } } });
  state.update(updateOf({ x: large('x'), y: large('y'), z: large('z'), site: guarded }), capacity);
  t.deepEqual([...state.tables.of('servers').values()], ['127.0.0.2:82']);
  const sizes = [state.tables.of('hosts').size];
  while (state.advance(capacity)) sizes.push(state.tables.of('hosts').size);
  t.deepEqual(sizes, [501, 1001, 1501]);
  t.deepEqual([state.tables.of('users').size, state.staging.demand().users.length], [0, 1]);
  t.true(state.advance({ ...capacity, hasRealm: () => true }));
  t.deepEqual([state.tables.of('users').size, state.staging.demand().users.length], [1, 0]);
});

test('postponed routes never exceed the worker’s capacity, and end in the same tables', (t) => {
  const route = fc.record({
    allow: fc.constantFrom(
      [],
      ...[1, 2].map((net) => Array.from({ length: 256 }, (_, i) => `${net}.${i}.0.0/16`)),
    ),
    user: fc.constantFrom('', 'ann', 'bob'),
    count: fc.constantFrom(1, 100),
    canary: fc.boolean(),
  });
  const step = fc.tuple(
    fc.constantFrom('a', 'b', 'c'),
    fc.option(route, { nil: undefined }),
    fc.nat(2),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 6 }), (steps) => {
      const [{ state }, direct] = [model(), model().state];
      const realms = new Set<string>();
      const capacity = { backends: 128, hasRealm: (realm: string) => realms.has(realm) };
      const reload = () => {
        const { users, backends } = state.staging.demand();
        for (const [, realm] of users) realms.add(realm);
        capacity.backends = Math.max(capacity.backends, backends);
      };
      for (const [id, spec, work] of steps) {
        const routes = Array.from({ length: spec?.count ?? 0 }, (_, i) =>
          routeOf(`${id}${i}.test`, 80, {
            name: `r${i}`,
            allow: i === 0 ? [...(spec?.allow ?? [])] : [],
            ...(spec?.user && { basicAuth: { secret: 'users', hashes: { [spec.user]: HASH } } }),
          }),
        );
        const canary = spec?.canary ? { canary: { taskIds: ['t2'], share: 0.5 } } : {};
        const update = updateOf({ [id]: spec && serviceOf(routes, [1, 2], canary) });
        state.update(update, capacity);
        direct.update(update);
        if (work === 2) reload();
        if (work > 0) state.advance(capacity);
        t.true(state.pool.size <= capacity.backends);
        t.true(state.tables.of('users').keys().every(capacity.hasRealm));
      }
      do reload();
      while (state.advance(capacity));
      for (const table of ['hosts', 'allowed', 'users'] as const) {
        t.deepEqual(
          [...state.tables.of(table).keys()].sort(),
          [...direct.tables.of(table).keys()].sort(),
        );
      }
      t.is(state.tables.of('servers').size, direct.tables.of('servers').size);
    }),
    { numRuns: 30 },
  );
});

test('a route has a queue by its option or by default, and stays on the direct path', (t) => {
  for (const [queue, queuesByDefault, limit] of [
    ['', false, undefined],
    ['', true, '100000'],
    ['false', true, undefined],
    ['true', false, '100000'],
    ['4', true, '4'],
  ] as const) {
    const state = new DesiredState(new BackendPool(), (text) => text, silentLog);
    const a = serviceOf([routeOf('a.test', 80, { queue })], [1], { queuesByDefault });
    state.update(updateOf({ a }));
    t.is(state.tables.of('queues').get('b0'), limit);
    t.is(state.tables.of('direct-http').get('a.test'), 'b0');
  }
});
