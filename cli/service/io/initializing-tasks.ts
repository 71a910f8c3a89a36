import type { TaskJson } from '../../../shared/docker/api/swarm.ts';
import { incompleteDataText } from '../../../shared/model/volume/incomplete-data.ts';
import type { Engine } from '../../engine/io/engine.ts';

/**
 * Returns a warning for each matching task with data that has not been healthy yet. Call it before stopping the tasks.
 * Only a removal interrupts an import.
 */
export async function incompleteDataWarnings(
  engine: Pick<Engine, 'get'>,
  filters: Readonly<Record<string, string[]>>,
  change: 'update' | 'removal',
): Promise<string[]> {
  const tasks = await engine.get<TaskJson[]>('/tasks', filters);
  return tasks.flatMap(({ ID, DesiredState, Status, Spec }) => {
    const isInterrupted = Status.Importing ? change === 'removal' : Status.State === 'starting';
    if (!isInterrupted || DesiredState !== 'running') return [];
    const mounts = Spec.ContainerSpec?.Mounts?.map(({ Type, Source, Target, ReadOnly }) => ({
      type: Type ?? 'volume',
      source: Source ?? '',
      target: Target ?? '',
      readOnly: ReadOnly ?? false,
    }));
    const text = incompleteDataText(mounts, Status.Importing);
    return text === undefined ? [] : `task ${ID} is ${text}`;
  });
}
