import type { TaskSpec } from '../../gen/shoal/v1/objects.ts';

/** Reports whether a task runs in the network namespace of its host. */
export function usesHostNetwork(spec: TaskSpec | undefined): boolean {
  return spec?.networks.some(({ target }) => target === 'host') ?? false;
}

/** Networks that are predefined on every node. Their names are reserved. */
export const PREDEFINED_NETWORKS: ReadonlySet<string> = new Set(['host', 'bridge', 'none']);
