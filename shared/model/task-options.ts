import type { TaskSpec } from '../gen/shoal/v1/objects.ts';

/** In messages, after "knows no". */
export const TASK_OPTIONS = 'driver-opt, bind-recursive and options of tmpfs';

/** Whether the task asks for an option of a mount or a network that earlier versions would drop. */
export function usesTaskOptions(task: TaskSpec | undefined): boolean {
  const { container, networks = [] } = task ?? {};
  return (
    networks.some(({ driverOptions }) => Object.keys(driverOptions).length > 0) ||
    (container?.mounts ?? []).some(
      ({ bind, tmpfs }) =>
        bind?.readOnlyNonRecursive || bind?.readOnlyForceRecursive || tmpfs?.options.length,
    )
  );
}
