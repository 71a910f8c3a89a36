import type { GenericResource } from '../../../shared/gen/shoal/v1/objects.ts';

/**
 * Returns Docker's environment variables for a task's generic resources, such as `DOCKER_RESOURCE_GPU=UUID1,UUID2` or a
 * count.
 */
export function resourceEnv(resources: readonly GenericResource[]): string[] {
  const values = new Map<string, string[]>();
  for (const { kind, value } of resources) {
    values.set(kind, [...(values.get(kind) ?? []), String(value?.value ?? '')]);
  }
  return [...values].map(
    ([kind, list]) => `DOCKER_RESOURCE_${kind.toUpperCase()}=${list.join(',')}`,
  );
}
