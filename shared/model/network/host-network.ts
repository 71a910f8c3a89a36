import type { TaskSpec } from '../../gen/shoal/v1/objects.ts';

/** Reports whether a task runs in the network namespace of its host. */
export function usesHostNetwork(spec: TaskSpec | undefined): boolean {
  return spec?.networks.some(({ target }) => target === 'host') ?? false;
}
