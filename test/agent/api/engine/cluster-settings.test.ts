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
