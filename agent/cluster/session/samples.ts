import type { Knock, TaskSamples } from '../../../shared/gen/shoal/v1/autoscale.ts';

/**
 * Merges two unsent sample messages. It keeps only the later message's load samples, because samples go stale. It sums
 * both messages' counts of connection attempts to services that are scaled to zero, and keeps each service's latest size.
 */
export function newest(earlier: TaskSamples | undefined, later: TaskSamples): TaskSamples {
  if (earlier === undefined) return later;
  const heldByService = new Map<string, Knock>();
  for (const held of [...earlier.knocks, ...later.knocks]) {
    const connections = (heldByService.get(held.serviceId)?.connections ?? 0) + held.connections;
    heldByService.set(held.serviceId, { ...held, connections });
  }
  const samples = later.samples.length > 0 ? later.samples : earlier.samples;
  const proxy = later.proxy ?? earlier.proxy;
  const sizes = [earlier, later].flatMap(({ memory }) => memory?.services ?? []);
  const services = [...new Map(sizes.map((size) => [size.serviceId, size])).values()];
  const memory = services.length > 0 ? { services } : undefined;
  return { samples, knocks: [...heldByService.values()], proxy, memory };
}
