// Swarm routes with request bodies and parameters as SDKs send them, against the real control plane.

import anyTest, { type ExecutionContext, type TestFn } from 'ava';
import { EngineHost } from '../../support/engine-host.ts';
import { httpJson } from '../../support/engine-http.ts';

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
  return json as { Version: { Index: number }; Spec: Record<string, unknown> };
}

test('a service update treats rollback=none as no rollback and rejects unknown values', async (t) => {
  await api(t, 'POST', '/services/create', { Name: 'plain', ...IDLE });
  const { Version, Spec } = await inspect(t, 'plain');
  const path = `/services/plain/update?version=${Version.Index}&rollback=`;
  t.is((await api(t, 'POST', `${path}next`, Spec)).status, 400);
  t.is((await api(t, 'POST', `${path}none`, { ...Spec, Labels: { a: 'b' } })).status, 200);
  t.deepEqual((await inspect(t, 'plain')).Spec.Labels, { a: 'b' });
});
