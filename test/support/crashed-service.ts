import type { Engine } from '../../cli/engine/io/engine.ts';
import { taskStatusAction } from '../../manager/store/tables.ts';
import { TaskState, TaskStatus } from '../../shared/gen/shoal/v1/objects.ts';
import { errorFields } from '../../shared/reasons/write.ts';
import { until } from '../e2e/support/cluster.ts';
import type { EngineHost } from './engine-host.ts';

/** Creates a service whose task has exited with SIGSEGV and restarts in an hour. */
export async function createCrashedService(host: EngineHost, engine: Engine, name: string) {
  const { ID } = await engine.post<{ ID: string }>('/services/create', {
    Name: name,
    TaskTemplate: { ContainerSpec: { Image: 'web:1' }, RestartPolicy: { Delay: 3_600e9 } },
  });
  const tasks = () => [...host.store.tasksOfService(ID)];
  const { id } = await until('a running task', async () =>
    tasks().find(({ status }) => status?.state === TaskState.RUNNING),
  );
  const status = TaskStatus.fromPartial({
    atMs: Date.now(),
    state: TaskState.FAILED,
    ...errorFields({ code: 'exited', exitCode: 139 }),
    container: { exitCode: 139 },
  });
  await host.writer.write([taskStatusAction(id, status)]);
  await until('a replacement', async () => tasks().length === 2);
}
