import test from 'ava';
import { managerMetrics } from '../../../manager/api/control/reads/metrics.ts';
import { METRICS, type MetricInfo } from '../../../shared/metrics/table.ts';
import { containerConfig } from '../../support/container-config.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { http, httpJson } from '../../support/engine-http.ts';

test('exported samples have exactly the documented labels', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.runtime.add(containerConfig('db'));
  host.managerMetrics = () =>
    managerMetrics(host.store, host.consensus.status(), { wallMs: 0, monotonicMs: 0 });
  const spec = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'web:1' } } };
  await httpJson(host.socketPath, 'POST', '/services/create', spec);

  const { body } = await http(host.socketPath, 'GET', '/metrics');
  const declared = new Map(Object.entries<MetricInfo>(METRICS));
  const topics = new Set<string | undefined>();
  for (const [, name = '', labels = ''] of body.matchAll(/^(\w+)(\{.*\})? /gm)) {
    const names = [...labels.matchAll(/[{,](\w+)="/g)].map(([, label = '']) => label);
    const fixed = names.filter((label) => !label.startsWith('container_label_'));
    t.deepEqual(fixed.sort(), declared.get(name)?.labels.toSorted(), name);
    topics.add(declared.get(name)?.topic);
  }
  t.deepEqual([...topics].sort(), ['cluster', 'containers', 'disks', 'host', 'processes', 'raft']);
});
