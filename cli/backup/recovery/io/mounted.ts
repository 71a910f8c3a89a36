import type { ServiceJson, TaskJson } from '../../../../shared/docker/api/swarm.ts';
import { RECOVERY_MOUNT_LABEL } from '../../../../shared/labels/names.ts';
import { printable } from '../../../../shared/text/text.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { printLine } from '../../../output/io/output.ts';
import { createService } from '../../../service/io/change-service.ts';
import { waitFor } from './progress.ts';

/** A new replicated volume is filled with zeros before its first task starts. */
const MOUNT_TIMEOUT_MS = 6 * 3600_000;
const ENDED = ['failed', 'rejected', 'complete', 'shutdown', 'orphaned'];

/** Removes the temporary services of `whileMounted`, including those that an interrupted command has left. */
export async function removeMountServices(engine: Engine): Promise<void> {
  for (const { ID } of await engine.get<ServiceJson[]>('/services', {
    label: [RECOVERY_MOUNT_LABEL],
  }))
    await engine.remove(`/services/${ID}`);
}

/** Calls `use` while a task that only sleeps has a cluster volume mounted, because a restore needs such a mount. */
export async function whileMounted<T>(
  engine: Engine,
  volume: string,
  image: string,
  use: () => Promise<T>,
): Promise<T> {
  const Name = `shoal-recover-${Date.now()}`;
  const spec = {
    Name,
    Labels: { [RECOVERY_MOUNT_LABEL]: volume },
    TaskTemplate: {
      ContainerSpec: {
        Image: image,
        Command: ['sleep', String(2 ** 31 - 1)],
        Healthcheck: { Test: ['NONE'] },
        StopSignal: 'SIGKILL',
        // The image has no files at this path, so the volume stays empty.
        Mounts: [{ Type: 'cluster', Source: volume, Target: '/shoal-recover' }],
      },
      LogDriver: { Name: 'none' },
      RestartPolicy: { Condition: 'none' },
    },
  };
  const { ID } = await createService(engine, spec, Name, image);
  try {
    let shown = '';
    await waitFor('the volume to be mounted', MOUNT_TIMEOUT_MS, async () => {
      const [task] = await engine.get<TaskJson[]>('/tasks', { service: [ID] });
      const { State = 'new', Err = '' } = task?.Status ?? {};
      if (ENDED.includes(State)) {
        throw new Error(
          `cannot mount it with the image ${image} (${Err || State}): select an image that has "sleep" with --mount-image`,
        );
      }
      if (Err !== '' && Err !== shown) printLine(printable(`waiting for volume ${volume}: ${Err}`));
      shown = Err;
      return State === 'running' || undefined;
    });
    return await use();
  } finally {
    await engine.remove(`/services/${ID}`);
  }
}
