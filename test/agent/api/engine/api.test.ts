// Tests the API over a real socket with the real control plane. The host's containers are fakes.

import { statSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import anyTest, { type TestFn } from 'ava';
import { containerEvent } from '../../../../agent/containers/events/container-events.ts';
import { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { type HttpOptions, http, httpJson, rawExchange } from '../../../support/engine-http.ts';
import { imageFixture } from '../../../support/fake-host.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;

test.before(async (t) => {
  t.context.host = await EngineHost.start();
  t.context.host.runtime.lines.push({
    stream: 1,
    at: '2026-01-01T00:00:00.000000001Z',
    data: new TextEncoder().encode('hello'),
    partial: false,
  });
});
test.after.always((t) => t.context.host.close());

const JSON_TYPE = { 'Content-Type': 'application/json' };
const SPEC = { TaskTemplate: { ContainerSpec: { Image: 'web:1' } } };

async function createService(host: EngineHost, name: string, spec: object = SPEC): Promise<string> {
  const answer = await httpJson(host.socketPath, 'POST', '/services/create', {
    Name: name,
    ...spec,
  });
  if (answer.status !== 201) throw new Error(answer.body);
  return (answer.json as { ID: string }).ID;
}

/** Waits for a running container of the service on this host, and returns its id. */
async function containerOf(host: EngineHost, service: string): Promise<string> {
  for (let tries = 0; tries < 4_000; tries++) {
    for (const { config, state } of host.runtime.containers.values()) {
      if (config.name.startsWith(`${service}.`) && state.status === 'running') return config.id;
    }
    await delay(20);
  }
  throw new Error(`no container of ${service}`);
}

const ON_THIS_HOST = {
  TaskTemplate: {
    ContainerSpec: { Image: 'web:1' },
    Placement: { Constraints: ['node.role==manager'] },
  },
};

test('the API socket is accessible only to root and its group', (t) => {
  t.is(statSync(t.context.host.socketPath).mode & 0o777, 0o660);
});

test('every response has the API version header, and a ping reports the swarm status', async (t) => {
  const { socketPath } = t.context.host;
  const get = await http(socketPath, 'GET', '/_ping');
  t.is(get.body, 'OK');
  t.like(get.headers, {
    'api-version': '1.51',
    ostype: 'linux',
    swarm: 'active/manager',
    'builder-version': '2',
    'docker-experimental': 'true',
  });
  const head = await http(socketPath, 'HEAD', '/v1.30/_ping');
  t.is(head.status, 200);
  t.is(head.headers['content-length'], '0');
  const error = await http(socketPath, 'GET', '/nope');
  t.is(error.headers['api-version'], '1.51');
});

const BAD: [
  title: string,
  method: string,
  path: string,
  options: HttpOptions,
  status: number,
  words: string,
][] = [
  ['an unknown path', 'GET', '/nope', {}, 404, 'page not found'],
  [
    'an API version that is too new',
    'GET',
    '/v1.99/info',
    {},
    400,
    'client version 1.99 is too new',
  ],
  [
    'a body that is not JSON',
    'POST',
    '/services/create',
    { body: '{bad', headers: JSON_TYPE },
    400,
    'invalid JSON: ',
  ],
  [
    'a body with trailing content',
    'POST',
    '/services/create',
    { body: '{} x', headers: JSON_TYPE },
    400,
    'unexpected content after JSON',
  ],
  ['no body', 'POST', '/services/create', {}, 400, 'invalid JSON: got EOF'],
  [
    'another content type',
    'POST',
    '/services/create',
    { body: '{}', headers: { 'Content-Type': 'text/plain' } },
    400,
    'unsupported Content-Type header (text/plain)',
  ],
  [
    'an array instead of an object',
    'POST',
    '/services/create',
    { body: '[]', headers: JSON_TYPE },
    400,
    'the body must be an object',
  ],
  [
    'a wrong type in a nested field',
    'POST',
    '/services/create',
    { body: '{"TaskTemplate":{"Resources":{"Limits":{"NanoCPUs":"1"}}}}', headers: JSON_TYPE },
    400,
    'TaskTemplate.Resources.Limits.NanoCPUs must be a whole number, not a string',
  ],
  [
    'a spec without an image',
    'POST',
    '/services/create',
    { body: '{"Name":"x"}', headers: JSON_TYPE },
    400,
    'rpc error: code = InvalidArgument desc = ',
  ],
  [
    'an unsupported field',
    'POST',
    '/services/create',
    {
      body: '{"TaskTemplate":{"ContainerSpec":{"Privileges":{"CredentialSpec":{"File":"x"}}}}}',
      headers: JSON_TYPE,
    },
    501,
    'ContainerSpec.Privileges.CredentialSpec.File',
  ],
  [
    'an unsupported endpoint',
    'POST',
    '/containers/web/checkpoints',
    { body: '{}', headers: JSON_TYPE },
    501,
    'is not supported yet',
  ],
  [
    'a filter that does not exist',
    'GET',
    '/services?filters=%7B%22x%22%3A%5B%22a%22%5D%7D',
    {},
    400,
    "invalid filter 'x'",
  ],
  ['a filter that is not JSON', 'GET', '/tasks?filters=%7B', {}, 400, 'invalid filter'],
  ['an unknown service', 'GET', '/services/nope', {}, 404, 'service nope not found'],
  ['an unknown task', 'GET', '/tasks/nope', {}, 404, 'task nope not found'],
  ['an unknown node', 'DELETE', '/nodes/nope', {}, 404, 'node nope not found'],
  ['an unknown network', 'GET', '/networks/nope', {}, 404, 'network nope not found'],
  ['an unknown container', 'GET', '/containers/nope/json', {}, 404, 'No such container: nope'],
  [
    'an unknown image',
    'GET',
    '/images/library/nope:1/json',
    {},
    404,
    'No such image: library/nope:1',
  ],
  ['an unknown exec', 'GET', '/exec/nope/json', {}, 404, 'No such exec instance: nope'],
  ['an unknown plugin', 'GET', '/plugins/nope/json', {}, 404, 'plugin "nope" not found'],
  [
    'a secret that is not base64',
    'POST',
    '/secrets/create',
    { body: '{"Name":"s","Data":"!"}', headers: JSON_TYPE },
    400,
    'Data must be base64',
  ],
  ['removing a predefined network', 'DELETE', '/networks/host', {}, 403, 'pre-defined network'],
  [
    'a network of an unknown driver',
    'POST',
    '/networks/create',
    { body: '{"Name":"n","Driver":"weave"}', headers: JSON_TYPE },
    404,
    'could not find plugin weave',
  ],
  [
    'a join with an invalid token',
    'POST',
    '/swarm/join',
    { body: '{"RemoteAddrs":["1.2.3.4"],"JoinToken":"x"}', headers: JSON_TYPE },
    400,
    'invalid join token',
  ],
  [
    'a join with a token from a UTF-16 file',
    'POST',
    '/swarm/join',
    {
      body: '{"RemoteAddrs":["1.2.3.4"],"JoinToken":"\uFFFD\uFFFDSWMTKN-1-a-b"}',
      headers: JSON_TYPE,
    },
    400,
    'the join token is not UTF-8 text: save it as UTF-8',
  ],
  [
    'a second init',
    'POST',
    '/swarm/init',
    { body: '{}', headers: JSON_TYPE },
    503,
    'already part of a swarm',
  ],
  [
    'a logs request without a stream',
    'GET',
    '/services/nope/logs',
    {},
    400,
    'you must choose at least one stream',
  ],
  [
    'an events request with until before since',
    'GET',
    '/events?since=10&until=5',
    {},
    400,
    '"until" is earlier',
  ],
  // A 404 would make clients pull the container's own image.
  [
    'a container that mounts a missing image',
    'POST',
    '/containers/create',
    {
      body: '{"Image":"web:1","HostConfig":{"Mounts":[{"Type":"image","Source":"gone","Target":"/x"}]}}',
      headers: JSON_TYPE,
    },
    400,
    'No such image: gone',
  ],
  [
    'a container of an image for another platform',
    'POST',
    '/containers/create?platform=linux/arm64',
    { body: '{"Image":"web:1"}', headers: JSON_TYPE },
    404,
    'does not provide the specified platform (linux/arm64)',
  ],
  [
    'unlocking a swarm that is not locked',
    'POST',
    '/swarm/unlock',
    { body: '{}', headers: JSON_TYPE },
    409,
    'swarm is not locked',
  ],
];
const filtered = (path: string, filters: Record<string, string[]>) =>
  `${path}?filters=${encodeURIComponent(JSON.stringify(filters))}`;

const FILTERED = `
GET /containers/json
GET /images/json
GET /networks
GET /volumes
GET /nodes
GET /services
GET /tasks
GET /secrets
GET /configs
GET /events
POST /containers/prune
POST /images/prune
POST /volumes/prune
POST /networks/prune`;

for (const line of FILTERED.trim().split('\n')) {
  test(`${line} rejects an unknown filter`, async (t) => {
    const [method = '', path = ''] = line.split(' ');
    const asked = filtered(path, { colour: ['red'] });
    const { status, body } = await http(t.context.host.socketPath, method, asked);
    t.is(status, 400);
    t.deepEqual(JSON.parse(body), { message: "invalid filter 'colour'" });
  });
}

for (const [list, name, value, words] of [
  ['networks', 'type', 'x', "invalid filter: 'type'='x'"],
  [
    'networks',
    'dangling',
    'x',
    `invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`,
  ],
  ['volumes', 'dangling', 'x', "invalid filter 'dangling=[x]'"],
  ['nodes', 'role', 'boss', "Invalid role filter: 'boss'"],
  ['nodes', 'membership', 'x', "Invalid membership filter: 'x'"],
  ['tasks', 'desired-state', 'x', "Invalid desired-state filter: 'x'"],
  ['services', 'mode', 'x', "invalid filter 'mode=x'"],
  ['events', 'type', 'x', "invalid filter 'type=[x]'"],
  ['events', 'scope', 'x', "invalid filter 'scope=[x]'"],
  ['containers/json', 'publish', '80:80', "filter for 'publish' should not contain ':': 80:80"],
  ['containers/json', 'expose', 'web', 'error while looking up for expose web: invalid port'],
] as const) {
  test(`GET /${list} rejects ${name}=${value}`, async (t) => {
    const path = filtered(`/${list}`, { [name]: [value] });
    const { status, body } = await http(t.context.host.socketPath, 'GET', path);
    t.is(status, 400);
    t.deepEqual(JSON.parse(body), { message: words });
  });
}

for (const [title, method, path, options, status, words] of BAD) {
  test(`${title} returns ${status}: ${words}`, async (t) => {
    const answer = await http(t.context.host.socketPath, method, path, options);
    t.is(answer.status, status, answer.body);
    t.is(answer.headers['content-type'], 'application/json');
    const { message } = JSON.parse(answer.body);
    t.true(message.includes(words), message);
  });
}

test('a 10 MB body is rejected without being buffered, and the connection stays usable', async (t) => {
  const { socketPath } = t.context.host;
  const body = `{"Name":"${'a'.repeat(10_000_000)}"}`;
  for (const headers of [JSON_TYPE, { ...JSON_TYPE, 'Transfer-Encoding': 'chunked' }]) {
    const answer = await http(socketPath, 'POST', '/services/create', { body, headers });
    t.is(answer.status, 413);
    t.true(JSON.parse(answer.body).message.includes('at most 4194304 bytes'));
  }
});

test('a secret of 500 KiB is accepted', async (t) => {
  const data = Buffer.alloc(500 * 1024 - 1, 'x').toString('base64');
  const answer = await httpJson(t.context.host.socketPath, 'POST', '/secrets/create', {
    Name: 'large',
    Data: data,
  });
  t.is(answer.status, 201, answer.body);
});

test('an update requires the stored version, so one of two clients gets a version conflict', async (t) => {
  const { host } = t.context;
  const id = await createService(host, 'two-writers');
  const { json } = await httpJson(host.socketPath, 'GET', `/services/${id}`);
  const { Version, Spec } = json as { Version: { Index: number }; Spec: object };
  const update = (labels: object) =>
    httpJson(host.socketPath, 'POST', `/services/${id}/update?version=${Version.Index}`, {
      ...Spec,
      Labels: labels,
    });
  const answers = await Promise.all([update({ a: '1' }), update({ b: '1' })]);
  t.deepEqual(answers.map(({ status }) => status).sort(), [200, 500]);
  const refused = answers.find(({ status }) => status === 500);
  t.deepEqual(refused?.json, {
    message: 'rpc error: code = Unknown desc = update out of sequence',
  });
  const unversioned = await httpJson(host.socketPath, 'POST', `/services/${id}/update`, Spec);
  t.is(unversioned.status, 400);
  t.true(unversioned.body.includes("invalid service version ''"));
});

test('a name or port that is in use is rejected with the service that owns it', async (t) => {
  const { host } = t.context;
  const ports = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 4711 }] } };
  await createService(host, 'owner', { ...SPEC, ...ports });
  const name = await httpJson(host.socketPath, 'POST', '/services/create', {
    Name: 'owner',
    ...SPEC,
  });
  t.is(name.status, 409);
  t.true(name.body.includes('service owner already exists'));
  const port = await httpJson(host.socketPath, 'POST', '/services/create', {
    Name: 'other',
    ...SPEC,
    ...ports,
  });
  t.is(port.status, 400);
  t.true(port.body.includes("port '4711' is already in use by service 'owner'"));
});

test("cluster calls fail with Docker's messages outside a swarm, on a worker and on a locked node", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const say = async () => {
    const answers = await Promise.all([
      httpJson(host.socketPath, 'GET', '/services'),
      httpJson(host.socketPath, 'POST', '/services/create', { Name: 'x', ...SPEC }),
      httpJson(host.socketPath, 'GET', '/swarm'),
    ]);
    t.deepEqual(
      answers.map(({ status }) => status),
      [503, 503, 503],
    );
    return JSON.parse(answers[0].body).message as string;
  };
  host.localStatus = { ...host.localStatus, isManager: false };
  t.true((await say()).startsWith("This node is not a swarm manager. Worker nodes can't be used"));
  const spec = { name: 'shared', driver: 'overlay', attachable: true };
  host.joinedNetworks = [Network.fromPartial({ id: 'n'.repeat(25), spec })];
  const networks = await httpJson(host.socketPath, 'GET', '/networks');
  t.deepEqual(
    (networks.json as { Name: string }[]).map(({ Name }) => Name),
    ['bridge', 'host', 'none', 'shared'],
  );
  for (const name of ['shared', 'nnn', 'shared?verbose=1']) {
    const { json } = await httpJson(host.socketPath, 'GET', `/networks/${name}`);
    t.like(json, { Name: 'shared', Scope: 'swarm', Driver: 'overlay', Attachable: true }, name);
  }
  const removal = await httpJson(host.socketPath, 'DELETE', '/networks/shared');
  t.is(removal.status, 503);
  t.regex(removal.body, /Worker nodes can't be used/);
  const info = (await httpJson(host.socketPath, 'GET', '/info')).json as { Swarm: object };
  t.like(info.Swarm, { LocalNodeState: 'active', ControlAvailable: false });
  host.localStatus = { ...host.localStatus, localState: 'inactive' };
  t.true((await say()).startsWith('This node is not a swarm manager. Use "docker swarm init"'));
  host.localStatus = { ...host.localStatus, localState: 'locked', isManager: true };
  t.true((await say()).startsWith('Swarm is encrypted'));
  t.is((await http(host.socketPath, 'GET', '/_ping')).headers.swarm, 'locked');
});

test("info warns about host problems that need the administrator's attention", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const warnings = async () => {
    const { json } = await httpJson(host.socketPath, 'GET', '/info');
    return (json as { Warnings: readonly string[] | null }).Warnings;
  };
  t.is(await warnings(), null);
  host.localStatus = { ...host.localStatus, warnings: ['a filter drops it'] };
  t.deepEqual(await warnings(), ['WARNING: a filter drops it']);
});

test('info lists cgroup namespaces as a security option only on cgroup v2', async (t) => {
  const optionsOn = async (cgroupVersion: 1 | 2) => {
    const host = await EngineHost.start([], { cgroupVersion });
    t.teardown(() => host.close());
    const { json } = await httpJson(host.socketPath, 'GET', '/info');
    return (json as { SecurityOptions: readonly string[] }).SecurityOptions;
  };
  t.deepEqual(await optionsOn(1), ['name=seccomp,profile=builtin']);
  t.deepEqual(await optionsOn(2), ['name=seccomp,profile=builtin', 'name=cgroupns']);
});

test('info lists AppArmor only while it confines new containers', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const info = async () => (await httpJson(host.socketPath, 'GET', '/info')).json;
  host.apparmor = { isAvailable: true, warnings: [] };
  t.like(await info(), { SecurityOptions: ['name=apparmor'], Warnings: null });
  host.apparmor = { isAvailable: false, warnings: ['the profile cannot be loaded'] };
  t.like(await info(), {
    SecurityOptions: ['name=seccomp,profile=builtin'],
    Warnings: ['WARNING: the profile cannot be loaded'],
  });
});

test("init and join forward the client's options", async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const outside = { ...host.localStatus, localState: 'inactive', isManager: false } as const;
  host.localStatus = outside;
  const init = await httpJson(host.socketPath, 'POST', '/swarm/init', {
    ListenAddr: '10.0.0.1:2377',
    DefaultAddrPool: ['10.1.0.0/16'],
    SubnetSize: 26,
    Spec: { Orchestration: { TaskHistoryRetentionLimit: 3 } },
    Availability: 'drain',
  });
  t.is(init.status, 200, init.body);
  t.is(init.json, host.self.id);
  host.localStatus = outside;
  const join = await httpJson(host.socketPath, 'POST', '/swarm/join', {
    RemoteAddrs: ['10.0.0.2:2377'],
    JoinToken: 'SWMTKN-1-abc-def',
  });
  t.is(join.status, 200);
  t.is(join.body, '');
  const [[, initRequest], [, joinRequest]] = host.membershipCalls as [
    [string, object],
    [string, object],
  ];
  t.like(initRequest, {
    listenAddress: '10.0.0.1:2377',
    defaultAddressPools: ['10.1.0.0/16'],
    subnetSize: 26,
    availability: 2,
    spec: { taskHistoryLimit: 3 },
  });
  t.like(joinRequest, { listenAddress: '0.0.0.0:2377', joinToken: 'SWMTKN-1-abc-def' });
});

test("a half-close by the client ends an exec's stdin but not its output", async (t) => {
  const { host } = t.context;
  await createService(host, 'shell', ON_THIS_HOST);
  const container = await containerOf(host, 'shell');
  const create = await httpJson(host.socketPath, 'POST', `/containers/${container}/exec`, {
    Cmd: ['sh', '-c', 'cat; echo done >&2; exit 5'],
    AttachStdin: true,
    AttachStdout: true,
    AttachStderr: true,
  });
  t.is(create.status, 201, create.body);
  const { Id } = create.json as { Id: string };
  const body = '{"Detach":false,"Tty":false}';
  const answer = await rawExchange(
    host.socketPath,
    `POST /v1.48/exec/${Id}/start HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}early `,
    { afterAnswer: 'late', endAfter: true },
  );
  const [head = '', ...rest] = answer.split('\r\n\r\n');
  t.true(head.startsWith('HTTP/1.1 101 UPGRADED'));
  t.true(head.includes('Content-Type: application/vnd.docker.multiplexed-stream'));
  const stream = rest.join('\r\n\r\n');
  t.true(stream.includes('early ') && stream.includes('late'), stream);
  t.true(stream.includes('\x02\0\0\0\0\0\0\x05done\n'));
  // The exit code must be available as soon as the stream ends, because the CLI requests it immediately.
  const { json } = await httpJson(host.socketPath, 'GET', `/exec/${Id}/json`);
  t.like(json as object, { Running: false, ExitCode: 5, ContainerID: container });
  const again = await httpJson(host.socketPath, 'POST', `/exec/${Id}/start`, { Detach: true });
  t.is(again.status, 409);
  const attached = await http(host.socketPath, 'POST', `/exec/${Id}/start`, {
    body: '{}',
    headers: JSON_TYPE,
  });
  t.is(attached.status, 200);
  t.regex(attached.body, /has already run/);
});

test("a client that does not upgrade receives an exec's output until the connection closes", async (t) => {
  const { host } = t.context;
  await createService(host, 'plain', ON_THIS_HOST);
  const container = await containerOf(host, 'plain');
  const create = await httpJson(host.socketPath, 'POST', `/containers/${container}/exec`, {
    Cmd: ['echo', 'hi'],
    AttachStdout: true,
  });
  const { Id } = create.json as { Id: string };
  const answer = await http(host.socketPath, 'POST', `/exec/${Id}/start`, {
    body: '{}',
    headers: JSON_TYPE,
  });
  t.is(answer.status, 200);
  t.is(answer.headers['content-type'], 'application/vnd.docker.raw-stream');
  t.is(answer.headers['transfer-encoding'], undefined);
  t.is(answer.body, '\x01\0\0\0\0\0\0\x03hi\n');
});

test('an exec that exits before its terminal is resized keeps its output and exit code', async (t) => {
  const { host } = t.context;
  await createService(host, 'short', ON_THIS_HOST);
  const container = await containerOf(host, 'short');
  const create = await httpJson(host.socketPath, 'POST', `/containers/${container}/exec`, {
    Cmd: ['sh', '-c', 'echo hi; exit 7'],
    AttachStdout: true,
    Tty: true,
    ConsoleSize: [24, 80],
  });
  const { Id } = create.json as { Id: string };
  const answer = await http(host.socketPath, 'POST', `/exec/${Id}/start`, {
    body: '{"Tty":true}',
    headers: JSON_TYPE,
  });
  t.is(answer.body, 'hi\n');
  t.like((await httpJson(host.socketPath, 'GET', `/exec/${Id}/json`)).json as object, {
    ExitCode: 7,
  });
});

test('an exec start without Tty gets multiplexed output, even if the exec has a terminal', async (t) => {
  const { host } = t.context;
  await createService(host, 'framed', ON_THIS_HOST);
  const container = await containerOf(host, 'framed');
  const create = await httpJson(host.socketPath, 'POST', `/containers/${container}/exec`, {
    Cmd: ['echo', 'hi'],
    AttachStdout: true,
    Tty: true,
  });
  const { Id } = create.json as { Id: string };
  const start = { body: '{"Tty":false}', headers: JSON_TYPE };
  const answer = await http(host.socketPath, 'POST', `/exec/${Id}/start`, start);
  t.is(answer.body, '\x01\0\0\0\0\0\0\x03hi\n');
});

test('an upgrade request to a non-streaming route gets a normal response', async (t) => {
  const answer = await rawExchange(
    t.context.host.socketPath,
    'POST /containers/web/checkpoints HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n',
  );
  t.true(answer.startsWith('HTTP/1.1 501 Not Implemented\r\n'));
  t.true(
    answer.endsWith('{"message":"this is not supported yet: checkpoints (docker checkpoint)"}\n'),
  );
});

test('logs have the multiplexed-stream media type, or raw-stream before API 1.42', async (t) => {
  const { host } = t.context;
  await createService(host, 'talker', ON_THIS_HOST);
  const container = await containerOf(host, 'talker');
  const path = `/containers/${container}/logs?stdout=1&timestamps=1&tail=1`;
  const now = await http(host.socketPath, 'GET', path);
  t.is(now.headers['content-type'], 'application/vnd.docker.multiplexed-stream');
  t.true(now.body.endsWith('2026-01-01T00:00:00.000000001Z hello\n'));
  const old = await http(host.socketPath, 'GET', `/v1.41${path}`);
  t.is(old.headers['content-type'], 'application/vnd.docker.raw-stream');
  t.is(old.body, now.body);
});

test('followed logs and events send their headers before the first entry', async (t) => {
  const { host } = t.context;
  await createService(host, 'followed', ON_THIS_HOST);
  const container = await containerOf(host, 'followed');
  for (const path of [
    `/containers/${container}/logs?stderr=1&follow=1`,
    '/events?until=99999999999',
  ]) {
    const answer = await http(host.socketPath, 'GET', path, { until: () => true });
    t.is(answer.status, 200, path);
  }
});

test('the event stream has all cluster and host events that occur after its headers', async (t) => {
  const { host } = t.context;
  let id = '';
  const filters = encodeURIComponent('{"type":{"service":true,"volume":true}}');
  const { body } = await http(host.socketPath, 'GET', `/events?filters=${filters}`, {
    onHead: () => {
      void createService(host, 'told').then(async (created) => {
        id = created;
        await httpJson(host.socketPath, 'POST', '/volumes/create', { Name: 'told' });
      });
    },
    until: (read) => read.includes('"told"') && read.includes('"Type":"volume"'),
  });
  const lines = body
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.like(
    lines.find((line) => line.Actor.ID === id),
    { Type: 'service', Action: 'create', scope: 'swarm' },
  );
  t.like(
    lines.find((line) => line.Type === 'volume'),
    { Action: 'create', scope: 'local' },
  );
});

test('past events are returned up to the present when until is now', async (t) => {
  const { host } = t.context;
  await httpJson(host.socketPath, 'POST', '/volumes/create', { Name: 'earlier' });
  const until = (Date.now() / 1000).toFixed(3);
  const { body } = await http(host.socketPath, 'GET', `/events?since=1&until=${until}`);
  t.true(body.includes('"ID":"earlier"'));
});

test('past cluster events are merged in order with host events, and omitted on a worker', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  await createService(host, 'before');
  await delay(20);
  const since = (Date.now() / 1000).toFixed(3);
  await createService(host, 'first');
  await delay(5);
  await httpJson(host.socketPath, 'POST', '/volumes/create', { Name: 'second' });
  await delay(5);
  await createService(host, 'third');
  await delay(5);
  const until = (Date.now() / 1000).toFixed(3);
  const filters = encodeURIComponent(
    '{"event":{"create":true},"type":{"service":true,"volume":true}}',
  );
  const path = `/events?since=${since}&until=${until}&filters=${filters}`;
  const told = async () => {
    const { body } = await http(host.socketPath, 'GET', path);
    const lines = body.split('\n').filter(Boolean);
    return lines
      .map((line) => JSON.parse(line).Actor)
      .map(({ ID, Attributes }) => Attributes.name ?? ID);
  };
  t.deepEqual(await told(), ['first', 'second', 'third']);
  host.localStatus = { ...host.localStatus, isManager: false };
  t.deepEqual(await told(), ['second']);
});

test('wait sends its headers before the container exits, then the exit code', async (t) => {
  const { host } = t.context;
  await createService(host, 'waited', ON_THIS_HOST);
  const container = await containerOf(host, 'waited');
  const waiting = http(host.socketPath, 'POST', `/containers/${container}/wait`);
  await delay(50);
  const kill = await http(host.socketPath, 'POST', `/containers/${container}/kill?signal=SIGKILL`);
  t.is(kill.status, 204);
  t.deepEqual(JSON.parse((await waiting).body), { StatusCode: 137 });
  const again = await http(host.socketPath, 'POST', `/containers/${container}/kill`);
  t.is(again.status, 409);
  const stop = await http(host.socketPath, 'POST', `/containers/${container}/stop`);
  t.is(stop.status, 304);
  t.is(stop.body, '');
});

test('wait honors its condition parameter', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const add = (status: 'created' | 'exited', exitCode = 0) => {
    const config = containerConfig('true');
    host.runtime.add(config, { status, exitCode });
    return config;
  };
  const wait = async (id: string, condition: string) => {
    const path = `/containers/${id}/wait?condition=${condition}`;
    return JSON.parse((await http(host.socketPath, 'POST', path)).body);
  };
  const ended = add('exited', 3);
  t.deepEqual(await wait(ended.id, 'not-running'), { StatusCode: 3 });
  t.deepEqual(await wait(add('created').id, ''), { StatusCode: 0 });
  /** Resolves when the wait has begun. */
  const begin = async (id: string, condition: string) => {
    const head = Promise.withResolvers<void>();
    const path = `/containers/${id}/wait?condition=${condition}`;
    const answer = http(host.socketPath, 'POST', path, { onHead: head.resolve });
    await head.promise;
    return { end: answer.then(({ body }) => JSON.parse(body)) };
  };
  const next = await begin(ended.id, 'next-exit');
  const removed = await begin(ended.id, 'removed');
  let isRemoved = false;
  void removed.end.then(() => {
    isRemoved = true;
  });
  host.events.publish(containerEvent(ended, 'die', { exitCode: '4' }));
  t.deepEqual(await next.end, { StatusCode: 4 });
  t.false(isRemoved);
  t.is((await http(host.socketPath, 'DELETE', `/containers/${ended.id}`)).status, 204);
  t.deepEqual(await removed.end, { StatusCode: 4 });
  // The container is removed so soon after it exits that no `die` event is published.
  const running = containerConfig('true');
  host.runtime.add(running);
  const gone = await begin(running.id, 'removed');
  host.runtime.end(running.id, 7);
  t.is((await http(host.socketPath, 'DELETE', `/containers/${running.id}`)).status, 204);
  t.deepEqual(await gone.end, { StatusCode: 7 });
  t.regex((await wait(add('created').id, 'x')).message, /invalid condition: "x"/);
});

test('stop kills a container that ignores the stop signal', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  await createService(host, 'deaf', ON_THIS_HOST);
  const container = await containerOf(host, 'deaf');
  host.runtime.deadly = [9];
  const stop = await http(host.socketPath, 'POST', `/containers/${container}/stop?t=0`);
  t.is(stop.status, 204);
  t.deepEqual(
    host.runtime.kills.map(([, signal]) => signal),
    [15, 9],
  );
});

test('an import of any size is streamed without being buffered', async (t) => {
  const { host } = t.context;
  const answer = await http(
    host.socketPath,
    'POST',
    '/images/create?fromSrc=-&repo=docker.io%2Flibrary%2Fbig&tag=1',
    { body: new Uint8Array(20_000_000), headers: { 'Content-Type': 'application/x-tar' } },
  );
  t.is(answer.status, 200, answer.body);
  t.is(host.images.receivedBytes, 20_000_000);
  t.true((await host.images.get('big:1')).tags.includes('big:1'));
});

test('an import from a URL is fetched by the host', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const from = (url: string) =>
    http(
      host.socketPath,
      'POST',
      `/images/create?fromSrc=${encodeURIComponent(url)}&repo=web&tag=u`,
    );
  const answer = await from('files.example/rootfs.txz');
  t.is(answer.status, 200, answer.body);
  t.is(host.images.receivedBytes, 'http://files.example/rootfs.txz'.length);
  t.is((await from('https://files.example/missing')).status, 500);
});

test('a pull that fails before it starts returns an error status, not a stream', async (t) => {
  const { host } = t.context;
  const missing = await http(host.socketPath, 'POST', '/images/create?fromImage=missing&tag=1');
  t.is(missing.status, 404);
  t.true(missing.body.includes('pull access denied for missing:1'));
  const locked = await http(host.socketPath, 'POST', '/images/create?fromImage=private&tag=1');
  t.is(locked.status, 500, 'the CLI would ask for a user name after a 401');
  const found = await http(host.socketPath, 'POST', '/images/create?fromImage=there&tag=1');
  const lines = found.body
    .trim()
    .split('\r\n')
    .map((line) => JSON.parse(line));
  t.like(lines[1], { id: 'abcdef012345', progressDetail: { current: 5, total: 10 } });
});

test('a pull without a tag pulls all tags, like docker pull -a', async (t) => {
  const { host } = t.context;
  for (const name of ['all', 'all:']) {
    const answer = await http(host.socketPath, 'POST', `/images/create?fromImage=${name}`);
    t.is(answer.status, 200, answer.body);
    const done = answer.body.match(/Downloaded newer image for all:\d/g);
    t.deepEqual(done, ['Downloaded newer image for all:1', 'Downloaded newer image for all:2']);
  }
});

test("a login returns the registry's result", async (t) => {
  const { host } = t.context;
  const login = (body: object) =>
    http(host.socketPath, 'POST', '/auth', { body: JSON.stringify(body), headers: JSON_TYPE });
  const given = { username: 'joe', serveraddress: 'registry.example:5000' };
  const good = await login({ ...given, password: 'right' });
  t.deepEqual([good.status, JSON.parse(good.body).Status], [200, 'Login Succeeded']);
  const bad = await login({ ...given, password: 'wrong' });
  t.is(bad.status, 401);
  t.regex(bad.body, /login attempt to registry.example:5000 failed/);
  t.is((await login({ serveraddress: 'x' })).status, 400);
});

test("a service's registry credentials are stored in its spec and never returned to clients", async (t) => {
  const { host } = t.context;
  const answer = await http(host.socketPath, 'POST', '/services/create', {
    body: JSON.stringify({ Name: 'private', ...SPEC }),
    headers: { ...JSON_TYPE, 'X-Registry-Auth': 'eyJ1c2VybmFtZSI6InUifQ==' },
  });
  const { ID } = JSON.parse(answer.body);
  const stored = host.store.get('service', ID)?.spec?.task?.container?.registryAuth;
  t.is(stored, 'eyJ1c2VybmFtZSI6InUifQ==');
  const shown = await http(host.socketPath, 'GET', `/services/${ID}`);
  t.false(shown.body.includes('eyJ1c2Vy'));
});

test('a second daemon cannot listen on the same socket', async (t) => {
  const { EngineServer } = await import('../../../../agent/api/engine/io/server.ts');
  const { silentLog } = await import('../../../../shared/log.ts');
  const second = new EngineServer(async () => ({ reply: { kind: 'empty', status: 200 } }), {
    socketPath: t.context.host.socketPath,
    log: silentLog,
  });
  await t.throwsAsync(second.listen(), { message: /another daemon is listening/ });
});

test("a push streams Docker's progress messages and reports an error as the last one", async (t) => {
  const { host } = t.context;
  const push = async (path: string) => {
    const { status, body } = await http(host.socketPath, 'POST', `/images/${path}`);
    t.is(status, 200, body);
    return body
      .trim()
      .split('\r\n')
      .map((each) => JSON.parse(each));
  };
  for (const tag of ['1', '2']) {
    const image = imageFixture({
      id: `sha256:${tag.repeat(64)}`,
      tags: [`reg:5000/pushed:${tag}`],
    });
    host.images.images.set(image.id, image);
  }
  const digest = `sha256:${'78'.repeat(32)}`;
  const one = await push('reg:5000/pushed/push?tag=1');
  t.deepEqual(one[0], { status: 'The push refers to repository [reg:5000/pushed]' });
  t.like(one[1], {
    status: 'Pushing',
    id: 'abcdef012345',
    progressDetail: { current: 5, total: 10 },
  });
  t.deepEqual(one.slice(2), [
    { status: `1: digest: ${digest} size: 528` },
    { progressDetail: {}, aux: { Tag: '1', Digest: digest, Size: 528 } },
  ]);
  const all = await push('reg:5000/pushed/push');
  t.deepEqual(
    all.flatMap(({ aux }) => (aux ? [aux.Tag] : [])),
    ['1', '2'],
  );
  const lastOf = async (path: string) => (await push(path)).at(-1)?.error;
  t.is(await lastOf('nowhere/push?tag=1'), 'An image does not exist locally with the tag: nowhere');
  t.is(await lastOf('reg:5000/pushed/push?tag=3'), 'tag does not exist: reg:5000/pushed:3');
  for (const wrong of [`pushed@${digest}/push`, 'pushed/push?tag=a:b', 'pushed/push?platform=x']) {
    t.is((await http(host.socketPath, 'POST', `/images/${wrong}`)).status, 400, wrong);
  }
});

test('a search returns only the results that match its filters', async (t) => {
  const { socketPath } = t.context.host;
  const search = (query: string) => http(socketPath, 'GET', `/images/search?${query}`);
  const found = async (filters: object) => {
    const query = `term=web&limit=9&filters=${encodeURIComponent(JSON.stringify(filters))}`;
    const names = JSON.parse((await search(query)).body) as { name: string }[];
    return names.map(({ name }) => name);
  };
  t.deepEqual(JSON.parse((await search('term=web')).body)[0], {
    star_count: 25,
    is_official: true,
    name: 'web',
    is_automated: false,
    description: '',
  });
  t.deepEqual(await found({}), ['web', 'joe/web']);
  t.deepEqual(await found({ 'is-official': ['false'] }), ['joe/web']);
  t.deepEqual(await found({ stars: { 9: true } }), ['web']);
  t.deepEqual(await found({ 'is-automated': ['true'] }), []);
  for (const wrong of ['', 'term=web&limit=101', 'term=web&filters={"stars":["x"]}']) {
    t.is((await search(wrong)).status, 400, wrong);
  }
});

test('an exec is reported as running while its process is still being created', async (t) => {
  const { host } = t.context;
  await createService(host, 'slow-exec', ON_THIS_HOST);
  const container = await containerOf(host, 'slow-exec');
  const create = await httpJson(host.socketPath, 'POST', `/containers/${container}/exec`, {
    Cmd: ['echo'],
  });
  const { Id } = create.json as { Id: string };
  const [requested, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const exec = host.runtime.exec.bind(host.runtime);
  host.runtime.exec = async (id, ...rest) => {
    if (id === container) {
      requested.resolve();
      await released.promise;
    }
    return exec(id, ...rest);
  };
  const started = http(host.socketPath, 'POST', `/exec/${Id}/start`, {
    body: '{}',
    headers: JSON_TYPE,
  });
  await requested.promise;
  const { json } = await httpJson(host.socketPath, 'GET', `/exec/${Id}/json`);
  released.resolve();
  await started;
  t.like(json as object, { Running: true, ExitCode: null });
});

test('info leaves out removed fields for API 1.51, and keeps them without a version', async (t) => {
  const info = async (prefix: string) =>
    (await httpJson(t.context.host.socketPath, 'GET', `${prefix}/info`)).json as object;
  const added = { DiscoveredDevices: [{ Source: 'cdi', ID: 'nvidia.com/gpu=0' }] };
  t.like(await info('/v1.51'), { ...added, BridgeNfIptables: undefined });
  t.like(await info('/v1.48'), { DiscoveredDevices: undefined, BridgeNfIptables: true });
  t.like(await info(''), {
    ...added,
    BridgeNfIptables: true,
    RegistryConfig: { AllowNondistributableArtifactsCIDRs: null },
  });
});
