import test from 'ava';
import { EngineHost } from '../../../support/engine-host.ts';
import { httpJson } from '../../../support/engine-http.ts';

test('concurrent changes of the cluster settings are all applied', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const change = (body: object) => httpJson(host.socketPath, 'POST', '/cluster/ingress', body);
  const responses = await Promise.all([change({ HTTPPort: 8080 }), change({ HTTPSPort: 8443 })]);
  for (const { status, json } of responses) t.true(status < 300, JSON.stringify(json));
  t.like(await httpJson(host.socketPath, 'GET', '/cluster/ingress'), {
    json: { HTTPPort: 8080, HTTPSPort: 8443 },
  });
});

test('a backup schedule is not stored over one that its client has not read', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const PATH = '/cluster/backup-schedule';
  const post = (path: string, body: object) => httpJson(host.socketPath, 'POST', path, body);
  await post('/secrets/create', { Name: 'key', Data: btoa('correct horse') });
  const { json: Previous } = await httpJson(host.socketPath, 'GET', PATH);
  const schedule = { Target: '/backups', PassphraseSecret: 'key', Previous };
  t.true((await post(PATH, { ...schedule, KeepCount: 1 })).status < 300);
  t.like(await post(PATH, { ...schedule, KeepCount: 2 }), { status: 412 });
  t.like(await httpJson(host.socketPath, 'GET', PATH), { json: { KeepCount: 1 } });
});
