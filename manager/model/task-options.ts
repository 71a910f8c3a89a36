import type { TaskSpec } from '../../shared/gen/shoal/v1/objects.ts';

/** The name of the options in error messages, where it follows "knows no". */
export const TASK_OPTIONS = 'driver-opt, bind-recursive and options of tmpfs';

/** Reports whether a task uses a mount or network option that older versions would drop. */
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
