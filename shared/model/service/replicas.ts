import type { ServiceSpec } from '../../gen/shoal/v1/objects.ts';

/** Returns the replica count of a spec, which defaults to 1. Returns undefined if the service is not replicated. */
export function replicasOf(spec: Pick<ServiceSpec, 'mode'> | undefined): number | undefined {
  if (spec === undefined) return undefined;
  const { mode } = spec;
  return mode === undefined || mode.$case === 'replicated'
    ? (explicitReplicas(spec) ?? 1)
    : undefined;
}

/** Returns the replica count only if the spec sets it explicitly. */
export function explicitReplicas({ mode }: Pick<ServiceSpec, 'mode'>): number | undefined {
  return mode?.$case === 'replicated' ? mode.value.replicas : undefined;
}

export function withReplicas(spec: ServiceSpec, replicas: number): ServiceSpec {
  return { ...spec, mode: { $case: 'replicated', value: { replicas } } };
}
