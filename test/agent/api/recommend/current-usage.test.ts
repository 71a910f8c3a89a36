// Tests `GET /cluster/service-usage` against the API on a real socket.

import test from 'ava';
import { Engine } from '../../../../cli/engine/io/engine.ts';
import { OPERATIONS } from '../../../../docs/generate/openapi/document.ts';
import { readableServices } from '../../../../manager/api/control/permissions/readable-service.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { ServiceUsageJson } from '../../../../shared/docker/api/advice.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { violations } from '../../../docs/generate/openapi/violations.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { until } from '../../../support/until.ts';

test('the usage of a service is the sum over its nodes, and names a node that is missing', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const engine = new Engine(`unix://${host.socketPath}`);
  const { ID: serviceId } = await engine.post<{ ID: string }>('/services/create', {
    Name: 'shop_web',
    Mode: { Global: {} },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  await until('a task on each node', async () => {
    const tasks = [...host.store.tasksOfService(serviceId)];
    return tasks.filter(({ status }) => status?.state === TaskState.RUNNING).length === 2;
  });
  const read = () =>
    engine.get<ServiceUsageJson[]>(`/cluster/service-usage?service=removed&service=${serviceId}`);
  const own = {
    ServiceID: serviceId,
    Tasks: 2,
    MemoryBytes: 400,
    MaxMemoryBytes: 300,
    Warnings: [],
  };
  host.currentUsage.own = () => [
    { serviceId, cores: 0.5, memoryBytes: 100 },
    { serviceId: 'other', cores: 9, memoryBytes: 9 },
  ];
  host.currentUsage.far = () => [{ serviceId, cores: 0.25, memoryBytes: 300 }];
  t.deepEqual(await read(), [{ ...own, CPU: 0.75 }]);
  const schema = OPERATIONS.get('GET /cluster/service-usage')?.responses[200]?.schema ?? {};
  t.deepEqual(violations(schema, await read()), []);

  host.currentUsage.far = () => [{ serviceId, memoryBytes: 300 }];
  t.deepEqual(await read(), [own]);
  host.currentUsage.far = () => {
    throw new Error('failed');
  };
  t.like(await read(), [
    { Tasks: 1, MemoryBytes: 100, Warnings: ['h2: the node responded with status 500'] },
  ]);

  const visibleTo = (prefix: string) =>
    readableServices(
      host.store,
      { ...SOCKET_CALLER, role: 'viewer', scope: [{ prefixes: [prefix], labels: [] }] },
      [serviceId],
    ).length;
  t.deepEqual([visibleTo('shop_'), visibleTo('blog_')], [1, 0]);
});
