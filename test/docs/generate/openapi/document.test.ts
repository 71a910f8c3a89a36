// Compares the OpenAPI description with the routes and responses of a test host.

import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import { empty } from '../../../../agent/api/http/http.ts';
import { Router } from '../../../../agent/api/http/router.ts';
import { OPERATIONS } from '../../../../docs/generate/openapi/document.ts';
import { AuditLines, NewCredential } from '../../../../shared/gen/shoal/v1/access.ts';
import { GetAutoscalingResponse } from '../../../../shared/gen/shoal/v1/control.ts';
import { Credential, User } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PAYLOAD, SIGNATURE, SIGNED_DIGEST, SIGNER } from '../../../support/cosign-vectors.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { http } from '../../../support/engine-http.ts';
import { imageFixture } from '../../../support/fake-host.ts';
import { measuredTraffic, routeSample } from '../../../support/traffic.ts';
import { DOCKER_ROUTES } from './docker-routes.ts';
import { violations } from './violations.ts';

type Context = { host: EngineHost };
const test = anyTest as TestFn<Context>;
test.beforeEach(async (t) => {
  t.context.host = await EngineHost.start();
});
test.afterEach.always((t) => t.context.host.close());

const DESCRIBED = new Router([...OPERATIONS.keys()].map((pattern) => [pattern, () => empty()]));

/** Sends a request, checks that it and its successful response match the description, and returns the JSON. */
async function check(t: ExecutionContext<Context>, request: string, body?: object) {
  const [method = '', target = ''] = request.split(' ');
  const [path = '', query] = target.split('?');
  const operation = OPERATIONS.get(DESCRIBED.find(method, path)?.pattern ?? '');
  if (operation === undefined) throw new Error(`${request} is not described`);
  const known = Object.keys(operation.query ?? {}).map((name) => name.replace('?', ''));
  for (const name of new URLSearchParams(query).keys()) t.true(known.includes(name), name);
  if (body !== undefined) t.deepEqual(violations(operation.body?.schema ?? {}, body), [], request);

  const options = body && {
    body: JSON.stringify(body),
    headers: { 'Content-Type': 'application/json' },
  };
  const response = await http(t.context.host.socketPath, method, target, options);
  const expected = operation.responses[response.status];
  if (expected === undefined) throw new Error(`${request}: ${response.status} ${response.body}`);
  if (expected.type !== undefined) {
    t.true(response.headers['content-type']?.startsWith(expected.type), request);
  } else if (expected.schema === undefined) {
    t.is(response.body, '', request);
  } else {
    const json: unknown = JSON.parse(response.body);
    t.deepEqual(violations(expected.schema, json), [], request);
    return json;
  }
  return undefined;
}

async function versionOf(t: ExecutionContext<Context>, path: string): Promise<number> {
  return ((await check(t, `GET ${path}`)) as { Version: { Index: number } }).Version.Index;
}

const TASK = { TaskTemplate: { ContainerSpec: { Image: 'web:1' } } };

test('every route that Docker does not have is described', (t) => {
  const { routePatterns } = t.context.host;
  t.deepEqual(
    routePatterns.filter((route) => !DOCKER_ROUTES.has(route) && !OPERATIONS.has(route)),
    [],
  );
});

test('every described route is registered', (t) => {
  const { routePatterns } = t.context.host;
  const listed = [...OPERATIONS.keys(), ...DOCKER_ROUTES];
  t.deepEqual(
    listed.filter((route) => !routePatterns.includes(route)),
    [],
  );
  for (const [route, { extendsDocker = false }] of OPERATIONS) {
    t.is(extendsDocker, DOCKER_ROUTES.has(route), route);
  }
});

test('service routes match their schemas', async (t) => {
  const spec = { Name: 'web', ...TASK, Mode: { Replicated: { Replicas: 0 } } };
  const scaled = { ...spec, Mode: { Replicated: { Replicas: 2 } } };
  await check(t, 'POST /services/plan', scaled);
  await check(t, 'POST /services/check', { Changes: [{ Action: 'remove-service', Name: 'none' }] });
  await check(t, 'POST /services/create', spec);
  const version = await versionOf(t, '/services/web');
  await check(t, `POST /services/web/plan?version=${version}`, scaled);
  await check(t, 'POST /services/create', { ...scaled, Name: 'two' });
  await check(t, 'GET /services/two/explain');
  const Cron = { Schedule: '0 3 * * *', TimeZone: 'Europe/Berlin', KeepFailed: 2 };
  await check(t, 'POST /services/create', {
    Name: 'job',
    ...TASK,
    Mode: { ReplicatedJob: {} },
    Cron,
  });
  t.like(await check(t, 'GET /services/job'), { JobStatus: { Cron } });
  for (const kind of ['services', 'tasks', 'nodes', 'networks', 'secrets', 'configs']) {
    await check(t, `GET /${kind}?stale=1`);
  }
});

test('autoscaling routes match their schemas', async (t) => {
  const { host } = t.context;
  const Autoscale = {
    Max: 9,
    Metrics: [
      { CPU: { Average: 0.5 } },
      { RedisList: { Address: 'redis:6379', Key: 'jobs', PerReplica: 5 } },
    ],
    Up: { Policies: [{ Tasks: 2, Period: 60e9 }] },
  };
  await check(t, 'POST /services/create', { Name: 'web', ...TASK, Autoscale });
  const [service] = host.store.all('service');
  const reading = { name: 'cpu', value: 0.7, ratio: 1.4, proposal: 2, fastValue: 0.8, error: 'x' };
  const record = { atMs: 1, from: 1, to: 2, metrics: [reading] };
  const state = { spec: service?.spec?.autoscale ?? {}, last: record, records: [record] };
  host.autoscaling = async () =>
    GetAutoscalingResponse.fromPartial({
      services: [{ ...state, replayed: [{ again: record, differs: ['to'] }] }],
    });
  await check(t, 'GET /autoscale?records=1');
  await check(t, 'GET /services/web/autoscale?replay=1');
  t.like(await check(t, 'GET /services/web'), { AutoscaleStatus: { SetByHand: false } });
  await check(t, 'POST /services/web/autoscale', { Set: { max: '20' }, Unset: [] });
  await check(t, 'POST /services/web/autoscale', { Autoscale: null });
});

test('the list of HTTP routes matches its schema', async (t) => {
  const { host } = t.context;
  const Labels = { 'shoal.http.host': 'listed.test' };
  await check(t, 'POST /services/create', { Name: 'listed', ...TASK, Labels });
  const serviceId = host.store.byName('service', 'listed')?.id ?? '';
  host.traffic = await measuredTraffic(host.store, 'other', [
    routeSample({ serviceId, requests: 3 }),
  ]);
  t.like(await check(t, 'GET /routes'), { Routes: [{ Traffic: { RequestsPerSecond: 3 } }] });
});

test('cluster routes match their schemas', async (t) => {
  const on = { TokenAPI: { Enabled: true }, Dashboard: { Enabled: true } };
  await check(t, `POST /swarm/update?version=${await versionOf(t, '/swarm')}`, on);
  await check(t, `POST /swarm/update?version=${await versionOf(t, '/swarm')}`, {});
  t.like(await check(t, 'GET /swarm'), { Spec: on });
  await check(t, 'GET /cluster/load');
  await check(t, 'GET /cluster/bind-sources?source=/srv&source=data');
  await check(t, 'GET /cluster/recovery');
  await check(t, 'GET /cluster/maintenance');
  await check(t, 'GET /nodes/h2/drain');
  await check(t, 'GET /cluster/operations?stale=1');
  await check(t, 'GET /cluster/task-summary');
  await check(t, 'GET /cluster/task-page?filter=all&limit=5');
  await check(t, 'GET /cluster/backup');
  await check(t, 'POST /cluster/image-policy', { Keys: [SIGNER], Repositories: ['example/*'] });
  await check(t, 'GET /cluster/image-policy');
  await check(t, 'POST /cluster/backup-schedule', { Target: '' });
  await check(t, 'GET /cluster/backup-schedule');
  await check(t, 'POST /cluster/hosts', { Max: 3 });
  await check(t, 'GET /cluster/hosts');
  await check(t, 'POST /cluster/ingress/acme', {
    Directory: 'https://ca.test/dir',
    Email: 'ops@example.com',
    AcceptTerms: true,
  });
  await check(t, 'GET /cluster/alert-sinks');
  await check(t, 'GET /cluster/ingress/acme');
  await check(t, 'DELETE /cluster/ingress/acme');
  await check(t, 'GET /cluster/ingress/certificates');
  await check(t, 'POST /cluster/ingress', { HTTPPort: 8080 });
  await check(t, 'GET /cluster/ingress');
});

test('user routes match their schemas', async (t) => {
  const user = User.fromPartial({
    id: 'u',
    meta: { createdAtMs: 1 },
    spec: { name: 'ann', role: 'viewer' },
    providerAccount: { issuer: 'https://id.example', subject: 's' },
  });
  t.context.host.userAdministration = {
    list: async () => ({ users: [user], tokens: [Credential.fromPartial({ userId: 'u' })] }),
    createUser: async () => user,
    updateUser: async () => user,
    removeUser: async () => undefined,
    createCredential: async () => NewCredential.fromPartial({ id: 'c', expiresAtMs: 1 }),
    removeCredential: async () => undefined,
    audit: async () => AuditLines.fromPartial({ lines: [{ atMs: 1 }], missing: ['h2'] }),
  };
  await check(t, 'POST /users/create', { Name: 'ann', Role: 'viewer', Prefixes: ['shop_'] });
  await check(t, 'POST /users/ann/update', { Password: '' });
  await check(t, 'POST /users/ann/unbind');
  await check(t, 'POST /users/ann/link');
  await check(t, 'GET /users');
  await check(t, 'GET /caller');
  await check(t, 'POST /tokens/create', { User: 'ann', Name: 'ci', LifeMs: 1000 });
  await check(t, 'GET /tokens');
  await check(t, 'DELETE /tokens/ci');
  await check(t, 'DELETE /users/ann');
  await check(t, 'GET /audit?since=24h&who=ann&limit=5');
});

test('image routes match their schemas', async (t) => {
  const image = imageFixture({ targetDigest: SIGNED_DIGEST });
  t.context.host.images.images.set(image.id, image);
  const signature = { Payload: Buffer.from(PAYLOAD).toString('base64'), Signature: SIGNATURE };
  await check(t, 'POST /images/web:1/signatures', signature);
  await check(t, 'GET /images/web:1/signatures');
  await check(t, 'POST /images/web:1/verify', { Keys: [SIGNER] });
  await check(t, 'GET /images/web:1/sbom');
  await check(t, 'GET /images/web:1/files?name=.env');
});

test('host and volume routes match their schemas', async (t) => {
  for (const path of ['/metrics', '/healthz', '/readyz', '/local-tasks', '/doctor'])
    await check(t, `GET ${path}`);
  await check(t, 'GET /volumes/data/state');
  await check(t, 'GET /nodes/h1/volumes/data/state');
});
