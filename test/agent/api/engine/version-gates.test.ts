import test from 'ava';
import { createAction } from '../../../../manager/store/tables.ts';
import { NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { httpJson } from '../../../support/engine-http.ts';
import { nodeFixture } from '../../../support/objects.ts';

const JOB = {
  Name: 'job',
  Labels: { 'cron.schedule': '@daily' },
  Mode: { ReplicatedJob: {} },
  TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
};
const REQUESTS = [
  ['/services/create', JOB, 'scheduled jobs'],
  [
    '/configs/create',
    { Name: 'a', Labels: { 'shoal.event-sink': '' }, Data: 'e30=' },
    'event sinks',
  ],
  ['/networks/create', { Name: 'a', Driver: 'overlay', EnableIPv6: true }, 'IPv6 networks'],
  ['/cluster/backup-schedule', { Target: '/backups' }, 'scheduled backups'],
  ['/cluster/image-policy', { VulnerabilityDb: '/osv.zip' }, 'a cluster-wide image policy'],
] as const;

for (const [path, body, title] of REQUESTS) {
  test(`POST ${path} checks the gate for ${title} without relying on the leader`, async (t) => {
    const host = await EngineHost.start();
    t.teardown(() => host.close());
    const old = nodeFixture({ spec: { role: NodeRole.MANAGER }, description: { hostname: 'h9' } });
    await host.writer.write([createAction('node', old)]);
    // An error from the leader would start with "rpc error".
    t.like(await httpJson(host.socketPath, 'POST', path, body), {
      status: 400,
      json: {
        message: `cannot use ${title}: manager h9 runs Shoal 0.1.0, and this feature requires 0.2.0; upgrade it first`,
      },
    });
  });
}
