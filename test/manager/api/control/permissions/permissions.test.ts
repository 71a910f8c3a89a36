import test from 'ava';
import { AuditLog } from '../../../../../manager/api/audit/audit-log.ts';
import { AuthorizedControl } from '../../../../../manager/api/control/authorized-control.ts';
import { own, type Table } from '../../../../../manager/api/control/permissions/rules.ts';
import { createAction, removeAction } from '../../../../../manager/store/tables.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { ownerOf } from '../../../../../shared/access/io/image-owner.ts';
import type { Named } from '../../../../../shared/access/scope.ts';
import {
  CreateRequest,
  GetRequest,
  GetTaskPageRequest,
  ListChunk,
  ListRequest,
  RemoveRequest,
  UpdateRequest,
  WatchRequest,
} from '../../../../../shared/gen/shoal/v1/control.ts';
import { LogSubscription } from '../../../../../shared/gen/shoal/v1/logs.ts';
import { type StoreObject, Task } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { controlFixture } from '../../../../support/control.ts';
import { memoryAudit } from '../../../../support/memory-audit.ts';
import { clusterFixture, nodeFixture, storeObject } from '../../../../support/objects.ts';

const STACK = 'com.docker.stack.namespace';
const DENIED = { code: 'permission-denied' };
const operator: Caller = {
  ...SOCKET_CALLER,
  name: 'olga',
  role: 'operator',
  mayUseHosts: false,
  way: 'token',
  scope: [{ prefixes: ['shop_'], labels: [] }],
};
const byLabel: Caller = { ...operator, scope: [{ prefixes: [], labels: ['team=shop'] }] };
const TEAM = { team: 'shop' };

type Parts = Readonly<{ container?: object; task?: object; [field: string]: unknown }>;

const object = (kind: string, spec: object) => storeObject(kind, { spec });
const service = ({ container, task, ...rest }: Parts = {}) =>
  object('service', {
    name: 'shop_web',
    task: { container: { image: 'web:1', ...container }, ...task },
    ...rest,
  });
const file = (kind: string, name: string, labels = {}, data = 'data') =>
  object(kind, { name, labels, data: Buffer.from(data) });
const port = (publishedPort: number, more = {}) => ({
  endpoint: { ports: [{ targetPort: 80, publishedPort, ...more }] },
});
const on = (target: string, ...aliases: string[]) => ({
  task: { networks: [{ target, aliases }] },
});
const logs = (name: string, options = {}) => ({ task: { logDriver: { name, options } } });
const metric = (url: string, more = {}) => ({
  'autoscale.max': '2',
  'autoscale.http.url': url,
  'autoscale.http.per-replica': '10',
  ...more,
});

/** A cluster with the stack `blog`, a network that it shares with the stack `shop`, an event sink, sign-in and backups. */
async function setUp() {
  const backupSchedule = { passphraseSecret: 'shop_passphrase', endpoint: 'http://minio:80' };
  const the = await controlFixture({
    cluster: [clusterFixture({ spec: { backupSchedule } })],
    node: [
      nodeFixture({ id: 'n1', description: { hostname: 'h1' }, status: { address: '10.1.2.3' } }),
      nodeFixture({ id: 'n2', description: { hostname: 'h2', listeningPorts: ['udp/123'] } }),
    ],
  });
  const audit = new AuditLog(memoryAudit(), the.clock, silentLog).by('h1');
  const readListeners = async () => ({ nodeId: 'n1', ports: ['tcp/9100'] });
  const by = (caller: Caller) => new AuthorizedControl({ ...the, audit, readListeners }, caller);
  const sink = { type: 'webhook', url: 'http://hook/', 'token-secret': 'shop_sink' };
  const provider = { issuer: 'https://id.example', 'client-id': 'c', 'client-secret': 'shop_oidc' };
  const networks = [{ target: 'shop_shared', aliases: ['api'] }, { target: 'blog_net' }];
  for (const each of [
    ...['shop_passphrase', 'shop_sink', 'shop_oidc', 'shop_key', 'ops'].map((name) =>
      file('secret', name),
    ),
    file('config', 'sink', { 'shoal.event-sink': '' }, JSON.stringify(sink)),
    file('secret', 'shop_topic', {}, 'http://ntfy/topic\n'),
    file('config', 'push', { 'shoal.event-sink': '' }, '{"type":"ntfy","url-secret":"shop_topic"}'),
    file('config', 'provider', { 'shoal.sign-in': '' }, JSON.stringify(provider)),
    file('config', 'settings'),
    ...['shop_net', 'shop_shared', 'blog_net'].map((name) => object('network', { name })),
    service({
      name: 'blog_api',
      labels: {
        [STACK]: 'blog',
        ...metric('http://queue/', { 'autoscale.http.token-secret': 'ops' }),
      },
      task: { networks },
      ...port(8443, { publishMode: 'host' }),
    }),
    service({ name: 'blog_db', labels: { [STACK]: 'blog' }, ...on('blog_net', 'db') }),
  ]) {
    await the.create(each);
  }
  const update = (caller: Caller, parts: Parts, options = {}) => {
    const version = the.store.byName('service', 'shop_web')?.meta?.version ?? 0;
    const request = { id: 'shop_web', version, object: service(parts), ...options };
    return by(caller).update(UpdateRequest.fromPartial(request));
  };
  return { ...the, by, update };
}

/** Settings that an operator cannot add, but that do not prevent other updates once an administrator has added them. */
const RESTRICTED: readonly [string, Parts, RegExp][] = [
  ['the port of the Engine API', port(2375), /reserved for the hosts/],
  ['the TLS port of the Engine API in host mode', port(2376, { publishMode: 'host' }), /reserved/],
  ["a port that the manager's host listens on", port(9100), /node h1 listens/],
  ['a port that another node reported', port(123, { protocol: 'udp' }), /node h2 listens/],
  ["another team's host-mode port", port(8443, { publishMode: 'host' }), /outside the scope/],
  ["another team's alias on a shared network", on('shop_shared', 'API'), /DNS name API/],
  ["a name from a peer's other network", on('shop_shared', 'db'), /DNS name db/],
  ['an external name on a shared network', on('shop_shared', 'pay.example'), /DNS name/],
  [
    "another team's name as hostname",
    { ...on('shop_shared'), container: { hostname: 'blog_db' } },
    /DNS name blog_db/,
  ],
  [
    'a computed hostname on a shared network',
    { ...on('shop_shared'), container: { hostname: '{{"db"}}' } },
    /DNS name/,
  ],
  ["the host's journal", logs('journald'), /log driver journald/],
  [
    'a socket of the host for logs',
    logs('', { 'syslog-address': 'unix:///run/x.sock' }),
    /syslog-address/,
  ],
  ['a log group of the host', logs('', { 'awslogs-group': 'blog' }), /awslogs-group/],
  [
    'real-time priority',
    { container: { ulimits: [{ name: 'rtprio', soft: 0, hard: 99 }] } },
    /rtprio/,
  ],
  [
    'a negative nice value',
    { container: { ulimits: [{ name: 'nice', soft: -1, hard: -1 }] } },
    /nice/,
  ],
  ['a sysctl of the host', { container: { sysctls: { 'kernel/core_pattern': '|x' } } }, /sysctl/],
  ['a group outside of a stack', { labels: { 'shoal.availability-group': 'db' } }, /group db/],
  ['a high CPU weight', { labels: { 'resources.cpu-shares': '8193' } }, /CPU weight/],
  ['a priority', { labels: { 'shoal.place-priority': '1' } }, /preempts/],
  [
    "anti-affinity to another team's service",
    { labels: { 'shoal.place-apart': 'blog_db' } },
    /anti-affinity/,
  ],
  ["another team's stack", { labels: { [STACK]: 'blog' } }, /stack blog/],
  ['a future stack outside the scope', { labels: { [STACK]: 'wiki' } }, /stack wiki/],
  [
    "a metric on the manager's loopback",
    { labels: metric('http://localhost:2375/') },
    /localhost:2375/,
  ],
  ["a metric of another team's service", { labels: metric('http://blog_api/') }, /blog_api:80/],
  [
    'a metric source in the spec',
    {
      autoscale: {
        max: 2,
        metrics: [
          {
            kind: {
              $case: 'redisList',
              value: { address: 'shop_redis,10.0.0.9', key: 'k', target: { perReplica: 1 } },
            },
          },
        ],
      },
    },
    /10\.0\.0\.9:6379/,
  ],
  [
    "another team's secret for a metric",
    { labels: metric('http://shop_queue/', { 'autoscale.http.token-secret': 'ops' }) },
    /use secret "ops"/,
  ],
  [
    "a sink's secret for a metric",
    { labels: metric('http://shop_queue/', { 'autoscale.http.token-secret': 'shop_sink' }) },
    /event sink/,
  ],
  ['an unknown label', { labels: { 'shoal.future': '' } }, /label shoal\.future/],
  [
    'an unknown container label',
    { container: { labels: { 'io.shoal.future': 'x' } } },
    /io\.shoal\.future/,
  ],
  ['a migration label', { labels: { 'shoal.migrate.before': '{}' } }, /shoal migrate/],
];

for (const [what, parts, message] of RESTRICTED) {
  test(`an operator cannot add ${what}, but can update a service that has it`, async (t) => {
    const the = await setUp();
    await t.throwsAsync(the.by(operator).create({ object: service(parts) }), {
      ...DENIED,
      message,
    });
    await the.by(operator).create({ object: service() });
    await t.throwsAsync(the.update(operator, parts), { ...DENIED, message });
    await the.update(SOCKET_CALLER, parts);
    const mode = { $case: 'replicated', value: { replicas: 2 } };
    await the.update(operator, {
      ...parts,
      mode,
      container: { ...parts.container, image: 'web:2' },
    });
    await the.update(SOCKET_CALLER, {}, { removeAutoscale: true });
    await t.throwsAsync(the.update(operator, {}, { rollback: true }), { ...DENIED, message });
  });
}

test('an operator is denied the ports of SSH and Shoal', async (t) => {
  const the = await setUp();
  for (const parts of [port(22), port(2377, { publishMode: 'host' })]) {
    const creation = the.by(operator).create({ object: service(parts) });
    await t.throwsAsync(creation, { ...DENIED, message: /reserved for the hosts/ });
  }
});

/** Privileges that the containers can use. */
const GRANTS: readonly [string, object, RegExp][] = [
  ['the backup passphrase', { secrets: [{ secretName: 'shop_passphrase' }] }, /for backups/],
  ["a sink's secret", { secrets: [{ secretName: 'shop_sink' }] }, /for an event sink/],
  ["an alert sink's URL", { secrets: [{ secretName: 'shop_topic' }] }, /for an alert sink/],
  ['the sign-in secret', { secrets: [{ secretName: 'shop_oidc' }] }, /for sign-in/],
  [
    'a volume plugin',
    { mounts: [{ type: 'volume', target: '/v', volume: { driver: 'nfs' } }] },
    /driver nfs/,
  ],
  ['privileged mode', { labels: { 'shoal.privileged': 'true' } }, /privileged mode/],
  ['a device', { labels: { 'shoal.devices': '/dev/sda' } }, /devices \/dev\/sda/],
  ['a device rule', { labels: { 'shoal.device-cgroup-rules': 'b *:* r' } }, /cgroup rules/],
  ['shared GPUs', { labels: { 'shoal.gpus': 'all' } }, /GPUs/],
  ["the host's processes", { labels: { 'shoal.pid': 'host' } }, /PID namespace/],
  ["the host's shared memory", { labels: { 'shoal.ipc': 'host' } }, /IPC namespace/],
  ["the host's cgroups", { labels: { 'shoal.cgroup': 'host' } }, /cgroup namespace/],
  ['a low OOM score', { oomScoreAdj: -1 }, /OOM score/],
  ['no SELinux label', { privileges: { selinux: { disable: true } } }, /SELinux/],
  [
    'no AppArmor profile',
    { privileges: { apparmorMode: 'disabled' } },
    /non-default security profile/,
  ],
];

for (const [what, container, message] of GRANTS) {
  test(`an operator can scale a service that has ${what}, but cannot change its workload`, async (t) => {
    const the = await setUp();
    const denied = { ...DENIED, message };
    await t.throwsAsync(the.by(operator).create({ object: service({ container }) }), denied);
    await the.create(service({ container }));
    const stored = the.store.byName('service', 'shop_web')?.spec?.task;
    await the.update(operator, {
      task: stored ?? {},
      mode: { $case: 'replicated', value: { replicas: 2 } },
    });
    await t.throwsAsync(
      the.update(operator, { container: { ...container, args: ['sh'] } }),
      denied,
    );
  });
}

test('an operator cannot add a privileged step, or any step to a service with access to the host', async (t) => {
  const the = await setUp();
  const withStep = (step: object) => ({ preStart: { steps: [step] } });
  const privileged = service(withStep({ privileged: true }));
  await t.throwsAsync(the.by(operator).create({ object: privileged }), DENIED);
  await the
    .by(operator)
    .create({ object: service({ name: 'shop_a', ...withStep({ args: ['a'] }) }) });
  const container = { labels: { 'shoal.pid': 'host' } };
  await the.create(service({ container }));
  for (const step of [{ args: ['sh'] }, { command: ['sh'] }, { image: 'other' }]) {
    await t.throwsAsync(the.update(operator, { container, ...withStep(step) }), DENIED);
  }
});

const network = (fields: object) => object('network', { name: 'shop_new', ...fields });
const inShop = (name: string) => service({ name, labels: { [STACK]: 'shop' }, ...port(8080) });

const DENIED_OBJECTS: readonly [string, Caller, StoreObject, RegExp][] = [
  [
    "a subnet with a node's address",
    operator,
    network({ ipam: [{ subnet: '10.1.2.0/25' }] }),
    /node h1/,
  ],
  ['a public subnet', operator, network({ ipam: [{ subnet: '203.0.113.0/24' }] }), /private/],
  ['half of the address pool', operator, network({ ipam: [{ subnet: '10.128.0.0/9' }] }), /larger/],
  [
    'a VXLAN id',
    operator,
    network({ driverOptions: { 'com.docker.network.driver.overlay.vxlanid_list': '42' } }),
    /VXLAN/,
  ],
  [
    'a network with an unknown label',
    operator,
    network({ labels: { 'shoal.future': '' } }),
    /shoal\.future/,
  ],
  [
    "a version of another team's config",
    operator,
    file('config', 'shop_x', { 'shoal.version-of': 'settings' }),
    /config "settings"/,
  ],
  [
    "a version of another team's config with a label scope",
    byLabel,
    file('config', 'x', { ...TEAM, 'shoal.version-of': 'settings' }),
    /config "settings"/,
  ],
  ["a name in another team's stack", byLabel, file('secret', 'blog_key', TEAM), /stack blog/],
  [
    "a member of another team's stack",
    byLabel,
    network({ labels: { ...TEAM, [STACK]: 'blog' } }),
    /stack blog/,
  ],
  [
    "a service with another team's alias as name",
    { ...operator, scope: [{ prefixes: ['shop_', 'db'], labels: [] }] },
    service({ name: 'db', ...on('shop_shared') }),
    /DNS name db/,
  ],
  ["a service that would receive a sink's events", operator, inShop('shop_hook'), /hook:80/],
  ["a service that would receive an alert sink's URL", operator, inShop('shop_ntfy'), /ntfy:80/],
  ['a service that would receive the backups', operator, inShop('shop_minio'), /minio:80/],
  [
    "a service that would receive another team's metric requests",
    operator,
    inShop('shop_queue'),
    /queue:80/,
  ],
];

for (const [what, caller, wanted, message] of DENIED_OBJECTS) {
  test(`a scoped operator cannot create ${what}`, async (t) => {
    const the = await setUp();
    const { index } = the.store;
    await t.throwsAsync(the.by(caller).create({ object: wanted }), { ...DENIED, message });
    t.is(the.store.index, index);
    await the.by({ ...SOCKET_CALLER, way: 'token' }).create({ object: wanted });
  });
}

test('a scoped operator deploys an ordinary stack', async (t) => {
  const the = await setUp();
  const labels = { [STACK]: 'shop', ...TEAM };
  const web = service({
    labels: {
      ...labels,
      ...metric('http://shop_jobs:8080/depth', { 'autoscale.http.token-secret': 'shop_key' }),
      'com.docker.stack.image': 'web:1',
      'shoal.place-apart': 'web,jobs',
      'shoal.place-priority': '-5',
      'resources.cpu-shares': '8192',
      'shoal.availability-group': 'db',
      'shoal.allow-from': 'jobs',
      'traefik.enable': 'true',
      constructor: 'x',
    },
    container: {
      labels,
      hostname: '{{.Service.Name}}-{{.Task.Slot}}',
      secrets: [{ secretName: 'shop_key.1' }],
      mounts: [{ type: 'volume', source: 'shop_data', target: '/data', volume: { labels } }],
      sysctls: { 'net.core.somaxconn': '1024' },
      ulimits: [{ name: 'memlock', soft: -1, hard: -1 }],
      oomScoreAdj: 100,
    },
    task: {
      networks: [
        { target: 'shop_new', aliases: ['web', 'db', 'web.example'] },
        { target: 'shop_shared', aliases: ['web'] },
      ],
      logDriver: { name: 'json-file', options: { 'max-size': '1m', tag: 'web' } },
    },
    ...port(443),
  });
  for (const each of [
    network({
      labels,
      ipam: [{ subnet: '10.50.0.0/24' }],
      driverOptions: { 'com.docker.network.driver.mtu': '1400' },
    }),
    file('secret', 'shop_key.1', {
      ...labels,
      'shoal.version': '1',
      'shoal.version-of': 'shop_key',
    }),
    web,
  ]) {
    await t.notThrowsAsync(the.by(operator).create({ object: each }));
  }
  await t.notThrowsAsync(
    the.by(byLabel).create({ object: service({ name: 'shop_jobs', labels, ...port(8080) }) }),
  );
});

// The type check fails if one of these incomplete tables compiles.
type Nested = Table<{ name: string; items: { size?: number }[] }, Named>;
// @ts-expect-error A field has no rule.
({ items: { size: own } }) satisfies Nested;
// @ts-expect-error An optional field of a nested message has no rule.
({ name: own, items: {} }) satisfies Nested;
// @ts-expect-error One rule cannot cover a whole message.
({ name: own, items: own }) satisfies Nested;

test('a field without a rule is denied', async (t) => {
  const the = await setUp();
  const wanted = service();
  if (wanted.kind?.$case === 'service')
    Object.assign(wanted.kind.value.spec?.task ?? {}, { future: true });
  await t.throwsAsync(the.by(operator).create({ object: wanted }), {
    ...DENIED,
    message: /field task\.future/,
  });
});

test("an operator cannot redirect an administrator's metric or its secret", async (t) => {
  const the = await setUp();
  const secret = { 'autoscale.http.token-secret': 'ops' };
  const labels = metric('http://10.0.0.9/a', secret);
  await the.create(service({ labels }));
  for (const changed of [
    metric('http://shop_jobs/', secret),
    metric('http://10.0.0.9/b', secret),
    { ...labels, 'autoscale.http.path': 'password' },
  ]) {
    await t.throwsAsync(the.update(operator, { labels: changed }), DENIED);
  }
  await the.update(operator, { labels: { ...labels, 'autoscale.http.per-replica': '5' } });
});

test("an operator cannot redirect an administrator's metric by joining a stack", async (t) => {
  const the = await setUp();
  const labels = metric('http://jobs/', { 'autoscale.http.token-secret': 'ops' });
  await the.create(service({ name: 'jobs', ...port(8080) }));
  await the.create(service({ labels }));
  await the.by(operator).create({ object: service({ name: 'shop_jobs', ...port(8081) }) });
  await t.throwsAsync(the.update(operator, { labels: { ...labels, [STACK]: 'shop' } }), DENIED);
});

test("an operator cannot redirect an administrator's metric over a network", async (t) => {
  const the = await setUp();
  const labels = metric('http://jobs/', { 'autoscale.http.token-secret': 'ops' });
  await the.create(service({ labels }));
  await the.by(operator).create({ object: service({ name: 'shop_a', ...on('shop_net', 'jobs') }) });
  await t.throwsAsync(the.update(operator, { labels, ...on('shop_net') }), DENIED);
  await the.update(operator, { labels, ...on('shop_shared') });
  const object = service({ name: 'shop_b', ...on('shop_shared', 'jobs') });
  await t.throwsAsync(the.by(operator).create({ object }), { ...DENIED, message: /jobs:80|"ops"/ });
});

test('an operator can read a metric from an unpublished service in the scope', async (t) => {
  const the = await setUp();
  const labels = metric('http://shop_jobs/', { 'autoscale.http.token-secret': 'shop_key' });
  await the.by(operator).create({ object: service({ labels, ...on('shop_net') }) });
  const object = service({ name: 'shop_jobs', ...on('shop_net') });
  await t.notThrowsAsync(the.by(operator).create({ object }));
});

test("an operator cannot remove a log option to send the host's token", async (t) => {
  const the = await setUp();
  const url = { 'splunk-url': 'https://logs.example' };
  await the.create(service(logs('splunk', { ...url, 'splunk-token': 'own' })));
  await t.throwsAsync(the.update(operator, logs('splunk', url)), DENIED);
});

test('an operator cannot change a label that a template of a privileged service reads', async (t) => {
  const the = await setUp();
  const container = {
    mounts: [{ type: 'bind', source: '/srv/{{.Service.Labels.site}}', target: '/s' }],
  };
  await the.create(service({ container, labels: { site: 'shop' } }));
  await t.throwsAsync(the.update(operator, { container, labels: { site: '../etc' } }), DENIED);
});

test('an update cannot specify a later version than the one that it is authorized against', async (t) => {
  const the = await setUp();
  await the.create(service());
  the.control.update = () => Promise.reject(new Error('the update was authorized'));
  await t.throwsAsync(the.update(operator, {}, { version: the.store.index + 1 }), {
    code: 'out-of-sequence',
  });
});

test('an unscoped operator can set priorities, but cannot modify objects that the cluster uses', async (t) => {
  const the = await setUp();
  const control = the.by({ ...operator, scope: [] });
  await control.create({ object: service({ labels: { 'shoal.place-priority': '9' } }) });
  for (const [kind, id] of [
    ['secret', 'shop_passphrase'],
    ['config', 'sink'],
    ['network', 'ingress'],
  ] as const) {
    await t.throwsAsync(control.remove(RemoveRequest.fromPartial({ kind, id })), DENIED);
  }
  await the.writer.write([
    removeAction('secret', the.store.byName('secret', 'shop_sink')?.id ?? ''),
  ]);
  for (const name of ['shop_sink', 'alert-sink-new.url'])
    await t.throwsAsync(control.create({ object: file('secret', name) }), DENIED);
});

const login = (fields: object) =>
  Buffer.from(JSON.stringify({ username: 'ci', ...fields })).toString('base64url');

for (const [caller, fields, image, isKept] of [
  [operator, {}, 'reg.example/shop/web:2', true],
  [operator, {}, 'other.example/shop/web:1', false],
  [operator, { serveraddress: 'reg.example' }, 'reg.example/blog/web:1', false],
  [SOCKET_CALLER, {}, 'reg.example/blog/web:1', true],
  [SOCKET_CALLER, {}, 'web:1', false],
  [SOCKET_CALLER, { serveraddress: 'reg.example' }, 'web:1', true],
] as const) {
  const kind = 'serveraddress' in fields ? 'with' : 'without';
  test(`a login ${kind} an address is ${isKept ? 'kept' : 'dropped'} when ${caller.name} changes the image to ${image}`, async (t) => {
    const registryAuth = login(fields);
    for (const registryAuthFrom of ['', 'previous-spec']) {
      const the = await setUp();
      const container = { image: 'reg.example/shop/web:1', registryAuth };
      await the.create(service({ container }));
      await the.update(SOCKET_CALLER, { container: { ...container, args: ['x'] } });
      await the.update(caller, { container: { image } }, { registryAuthFrom });
      const stored = the.store.byName('service', 'shop_web')?.spec?.task?.container;
      t.is(stored?.registryAuth, isKept ? registryAuth : '');
    }
  });
}

test("tasks, logs and past events follow the service's current labels", async (t) => {
  const the = await setUp();
  const sinceMs = the.clock.now();
  const serviceId = await the.create(service({ labels: TEAM }));
  const task = Task.fromPartial({
    id: 't1',
    serviceId,
    serviceName: 'shop_web',
    serviceLabels: TEAM,
  });
  await the.writer.write([createAction('task', task)]);
  const control = the.by(byLabel);
  const getTask = () => control.get(GetRequest.fromPartial({ kind: 'task', id: 't1' }));
  const never = new AbortController().signal;
  const follow = (selector: object) =>
    control.logs(LogSubscription.fromPartial({ selector }), never, async function* (_, signal) {
      yield 'line';
      if (!signal.aborted)
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
    });
  const pastEvents = async () => {
    const stop = new AbortController();
    let count = 0;
    for await (const { events } of control.watch(
      WatchRequest.fromPartial({ kinds: ['service'], sinceMs }),
      stop.signal,
    )) {
      if (events.length === 0) break;
      count += events.length;
    }
    stop.abort();
    return count;
  };
  await getTask();
  t.is(await pastEvents(), 1);
  const streams = [follow({ taskIds: ['t1'] }), follow({ serviceIds: [serviceId] })];
  for (const stream of streams) t.is((await stream.next()).value, 'line');

  await the.update(SOCKET_CALLER, { labels: { team: 'blog' } });
  for (const stream of streams) await t.throwsAsync(stream.next(), DENIED);
  await t.throwsAsync(follow({ serviceIds: ['shop_web'] }).next(), DENIED);
  await t.throwsAsync(getTask, DENIED);
  t.is(await pastEvents(), 0);

  const blog = the.by({ ...byLabel, scope: [{ prefixes: [], labels: ['team=blog'] }] });
  await t.notThrowsAsync(blog.get(GetRequest.fromPartial({ kind: 'task', id: 't1' })));
});

test("an operator can neither reserve a GPU nor join another service's network namespace", async (t) => {
  const the = await setUp();
  const gpu = { kind: 'cdi_gpu', value: { $case: 'discrete', value: 1 } };
  for (const [parts, message] of [
    [{ task: { resources: { reservations: { generic: [gpu] } } } }, /GPUs/],
    [{ ...on('none'), container: { labels: { 'shoal.network-of': 'blog_db' } } }, /blog_db/],
  ] as const) {
    await t.throwsAsync(the.by(operator).create({ object: service(parts) }), {
      ...DENIED,
      message,
    });
  }
});

test("a scoped operator can opt its service's volume in to backups", async (t) => {
  const the = await setUp();
  const create = (source: string) => {
    const volume = { labels: { 'shoal.backup': 'pause' } };
    const mounts = [{ type: 'volume', source, target: '/data', volume }];
    return the.by(operator).create({ object: service({ container: { mounts } }) });
  };
  await t.throwsAsync(create('blog_data'), DENIED);
  await t.notThrowsAsync(create('shop_data'));
});

test('an operator cannot run the builds of another scope, or search for images by ID', async (t) => {
  const the = await setUp();
  const create = (name: string, parts: Parts) =>
    the.by(operator).create(CreateRequest.fromPartial({ object: service({ name, ...parts }) }));
  const foreign = 'scope.invalid/0123456789ab/api';
  await the.create(service({ name: 'blog_web', container: { image: `${foreign}:1` } }));
  for (const image of [`${foreign}:1`, `${foreign}@sha256:${'a'.repeat(64)}`, '3f', 'sha256:3']) {
    await t.throwsAsync(create('shop_a', { container: { image } }), DENIED, image);
    const preStart = { steps: [{ image, args: ['true'] }] };
    await t.throwsAsync(create('shop_a', { preStart }), DENIED, image);
  }
  await create('shop_own', { container: { image: `scope.invalid/${ownerOf(operator)}/web:1` } });
  await create('shop_db', { container: { image: 'db:latest' } });
  // A teammate with a wider scope has deployed the build.
  await the.create(service({ container: { image: `${foreign}:1` } }));
  await create('shop_worker', { container: { image: `${foreign}:2` } });
});

test('a port conflict does not name a service of another scope', async (t) => {
  const the = await setUp();
  await the.create(service());
  await the.create(service({ name: 'blog_web', ...port(8080) }));
  await t.throwsAsync(the.update(operator, port(8080)), {
    message: "port '8080' is already in use by another service as an ingress port",
  });
  await t.throwsAsync(the.update(SOCKET_CALLER, port(8080)), { message: /'blog_web'/ });
});

test('a viewer reads no credentials in the options of volumes and log drivers', async (t) => {
  const the = await setUp();
  const volume = (target: string, driver: string, driverOptions: object) => ({
    ...{ type: 'volume', source: `shop_${driver}`, target, volume: { driver, driverOptions } },
  });
  const mounts = [
    volume('/a', 'local', { type: 'cifs', device: '//nas/a', o: 'user=ann,pass=x,,hush,vers=3' }),
    volume('/b', 'rclone', { anything: 'hush' }),
  ];
  const splunk = { 'splunk-url': 'https://logs.example', 'splunk-token': 'hush' };
  const { index } = the.store;
  await the.create(service({ container: { mounts }, ...logs('splunk', splunk) }));
  const { id = '', spec } = the.store.byName('service', 'shop_web') ?? {};
  const task = Task.fromPartial({
    id: 't1',
    serviceId: id,
    serviceName: 'shop_web',
    spec: spec?.task,
  });
  await the.writer.write([createAction('task', task)]);
  const reads = async (caller: Caller) => {
    const control = the.by(caller);
    const list = async (kind: string) =>
      ListChunk.decode(
        Buffer.concat([...(await control.listChunks(ListRequest.create({ kind })))]),
      );
    const request = WatchRequest.create({ kinds: ['service'], afterIndex: index });
    const events = control.watch(request, new AbortController().signal)[Symbol.asyncIterator]();
    t.teardown(() => void events.return?.());
    const results = [
      await control.get(GetRequest.create({ kind: 'service', id })),
      await list('service'),
      await events.next(),
      await list('task'),
      await control.taskPage(GetTaskPageRequest.create({ filter: 'all', limit: 10 })),
    ];
    return results.map((result) => JSON.stringify(result));
  };
  // The administrator reads before and after the viewer, because lists are cached.
  for (const text of await reads(SOCKET_CALLER)) t.regex(text, /hush/);
  for (const text of await reads({ ...operator, role: 'viewer' })) {
    t.notRegex(text, /hush/);
    t.regex(text, /user=\*+,pass=\*+,vers=3/);
  }
  for (const text of await reads(SOCKET_CALLER)) t.regex(text, /hush/);
  // An operator's client sends the spec back with an update.
  t.regex((await reads(operator))[0] ?? '', /pass=x,,hush/);
});
