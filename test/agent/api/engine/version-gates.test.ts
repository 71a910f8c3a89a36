import test from 'ava';
import { createAction } from '../../../../manager/store/tables.ts';
import { NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { httpJson } from '../../../support/engine-http.ts';
import { nodeFixture } from '../../../support/objects.ts';
import { addTestGates, PREVIOUS_RELEASE } from '../../../support/test-gates.ts';

addTestGates();

const REQUESTS = [
  ['/services/create', { TaskTemplate: { ContainerSpec: { Image: 'web:1' } } }],
  ['/configs/create', { Data: 'e30=' }],
  ['/networks/create', { Driver: 'overlay' }],
] as const;

for (const [path, fields] of REQUESTS) {
  test(`POST ${path} checks the gates without relying on the leader`, async (t) => {
    const host = await EngineHost.start();
    t.teardown(() => host.close());
    const old = nodeFixture({ spec: { role: NodeRole.MANAGER }, description: PREVIOUS_RELEASE });
    await host.writer.write([createAction('node', old)]);
    const body = { Name: 'a', Labels: { 'test.managers': 'a' }, ...fields };
    // An error from the leader would start with "rpc error".
    t.like(await httpJson(host.socketPath, 'POST', path, body), {
      status: 400,
      json: {
        message:
          'cannot use the label test.managers: manager h2 runs Shoal 0.7.0, and this feature requires 9.0.0; upgrade it first',
      },
    });
  });
}
