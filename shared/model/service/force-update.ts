import type { ServiceSpec } from '../../gen/shoal/v1/objects.ts';

/** Reports whether an update changes the `ForceUpdate` counter, as `docker service update --force` does. */
export function isForcedUpdate(before: ServiceSpec, after: ServiceSpec): boolean {
  return counterOf(before) !== counterOf(after);
}

function counterOf({ task }: ServiceSpec): string {
  return task?.largeIntegers?.digits['.forceupdate'] ?? String(task?.forceUpdate ?? 0);
}
