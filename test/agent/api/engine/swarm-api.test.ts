// Swarm routes with request bodies and parameters as SDKs send them, against the real control plane.

import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import { until } from '../../../e2e/support/cluster.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { http, httpJson } from '../../../support/engine-http.ts';

type Context = { host: EngineHost };
type Run = ExecutionContext<Context>;
const test = anyTest as TestFn<Context>;

test.before(async (t) => {
  t.context.host = await EngineHost.start();
});
test.after.always((t) => t.context.host.close());

const IDLE = {
  TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  Mode: { Replicated: { Replicas: 0 } },
};

const api = (t: Run, method: string, path: string, body?: unknown) =>
  httpJson(t.context.host.socketPath, method, path, body);

async function inspect(t: Run, name: string) {
  const { json } = await api(t, 'GET', `/services/${name}`);
  return json as { Version: { Index: number }; Spec: Record<string, unknown>; Endpoint: object };
}

test('a service update treats rollback=none as no rollback and rejects unknown values', async (t) => {
  await api(t, 'POST', '/services/create', { Name: 'plain', ...IDLE });
  const { Version, Spec } = await inspect(t, 'plain');
  const path = `/services/plain/update?version=${Version.Index}&rollback=`;
  t.is((await api(t, 'POST', `${path}next`, Spec)).status, 400);
  t.is((await api(t, 'POST', `${path}none`, { ...Spec, Labels: { a: 'b' } })).status, 200);
  t.deepEqual((await inspect(t, 'plain')).Spec.Labels, { a: 'b' });
});

const SPARSE = {
  ...IDLE,
  TaskTemplate: {
    ContainerSpec: {
      Image: 'web:1',
      Mounts: [{ Source: '/a', Target: '/a', BindOptions: { NonRecursive: true } }],
    },
    RestartPolicy: {},
  },
  UpdateConfig: { Parallelism: 1 },
  EndpointSpec: { Ports: [{ TargetPort: 80, Protocol: 'UDP', PublishMode: 'HOST' }] },
};

test('inspect shows the defaults that Swarm fills in', async (t) => {
  await api(t, 'POST', '/services/create', { Name: 'sparse', ...SPARSE });
  const Mounts = [
    {
      Type: 'bind',
      Source: '/a',
      Target: '/a',
      BindOptions: { Propagation: 'rprivate', NonRecursive: true },
    },
  ];
  t.like(await inspect(t, 'sparse'), {
    Spec: {
      TaskTemplate: {
        ContainerSpec: { Isolation: 'default', Mounts },
        RestartPolicy: { Condition: 'any', MaxAttempts: 0 },
        Runtime: 'container',
      },
      UpdateConfig: { FailureAction: 'pause', Order: 'stop-first' },
      EndpointSpec: { Mode: 'vip', Ports: [{ Protocol: 'udp', PublishMode: 'host' }] },
    },
    Endpoint: { Spec: { Mode: 'vip' } },
  });
});

/** Sends the inspected spec back, and returns the service afterwards. */
async function sendBack(t: Run, name: string) {
  await until('the update to be accepted', async () => {
    const { Version, Spec } = await inspect(t, name);
    const path = `/services/${name}/update?version=${Version.Index}`;
    const { status, body } = await api(t, 'POST', path, Spec);
    // The allocator writes to a new service too.
    if (status !== 200) t.regex(body, /out of sequence/);
    return status === 200;
  });
  return inspect(t, name);
}

test('sending the shown defaults back starts no update', async (t) => {
  await api(t, 'POST', '/services/create', { Name: 'unchanged', ...SPARSE });
  const service = await sendBack(t, 'unchanged');
  t.like(service, { UpdateStatus: undefined, PreviousSpec: service.Spec });
});

test('a dnsrr service has no virtual IPs', async (t) => {
  await api(t, 'POST', '/networks/create', { Name: 'round', Driver: 'overlay' });
  const EndpointSpec = { Mode: 'dnsrr', Ports: [{ TargetPort: 80, PublishMode: 'host' }] };
  const TaskTemplate = { ...IDLE.TaskTemplate, Networks: [{ Target: 'round' }] };
  await api(t, 'POST', '/services/create', { ...IDLE, Name: 'round', TaskTemplate, EndpointSpec });
  const allocated = await until('the allocation', async () => {
    const { Endpoint } = await inspect(t, 'round');
    return 'Ports' in Endpoint && Endpoint;
  });
  t.false('VirtualIPs' in allocated);
});

test('settings without effect are accepted, each with a warning', async (t) => {
  const gpu = { DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } };
  const { status, json } = await api(t, 'POST', '/services/create', {
    ...IDLE,
    Name: 'ignored',
    TaskTemplate: {
      ContainerSpec: { Image: 'web:1', Isolation: 'process' },
      Placement: { Preferences: [{ Spread: { SpreadDescriptor: 'rack' } }] },
      Resources: { Limits: { GenericResources: [gpu] }, Reservations: { Pids: 5 } },
      Networks: [{ Target: 'host' }],
    },
    RollbackConfig: { FailureAction: 'rollback' },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] },
  });
  t.is(status, 201);
  const { Warnings } = json as { Warnings: string[] };
  t.is(Warnings.filter((warning) => /no effect/.test(warning)).length, 6);
  t.like((await inspect(t, 'ignored')).Spec.TaskTemplate, {
    ContainerSpec: { Isolation: 'process' },
    Placement: { Preferences: [{ Spread: { SpreadDescriptor: 'rack' } }] },
  });
});

test('64-bit integers are shown exactly, and sending them back changes nothing', async (t) => {
  const send = (path: string, body: string) =>
    http(t.context.host.socketPath, 'POST', path, {
      body,
      headers: { 'Content-Type': 'application/json' },
    });
  const spec = (force: string, limit = '9223372036854775807') =>
    `{"Name":"large","Mode":{"Replicated":{"Replicas":0}},"TaskTemplate":{"ForceUpdate":${force},"Unknown":${force.slice(0, 17)},
      "ContainerSpec":{"Image":"web:1","Ulimits":[{"Name":"memlock","Soft":${limit},"Hard":${limit}}]}}}`;
  const update = async (force: string) => {
    const { Version } = await inspect(t, 'large');
    await send(`/services/large/update?version=${Version.Index}`, spec(force));
    return (await api(t, 'GET', '/services/large')).body;
  };
  t.is((await send('/services/create', spec('1', '9223372036854775808'))).status, 400);
  t.is((await send('/services/create', spec('18446744073709551615'))).status, 201);
  const same = await update('18446744073709551615');
  t.regex(same, /"Hard":9223372036854775807,.*"ForceUpdate":18446744073709551615\b/);
  t.notRegex(same, /UpdateStatus/);
  t.regex(
    await update('18446744073709551614'),
    /"ForceUpdate":18446744073709551614\b.*UpdateStatus/,
  );
});

test('insertDefaults adds an endpoint spec only for a request without a version', async (t) => {
  await api(t, 'POST', '/services/create', { Name: 'closed', ...IDLE });
  const shown = async (prefix: string) =>
    (await api(t, 'GET', `${prefix}/services/closed?insertDefaults=true`)).body;
  t.regex(await shown(''), /"EndpointSpec":{"Mode":"vip"}/);
  t.notRegex(await shown('/v1.51'), /EndpointSpec/);
});
