import type { StringMap } from '../../shared/docker/api/common.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { MIGRATE_BEFORE_LABEL, MIGRATE_SOURCE_LABEL } from '../../shared/labels/names.ts';

// The `shoal.migrate.*` labels record the progress of a migration. The state is stored in the objects themselves, so a
// migration can be resumed or rolled back from any host.

/** The value of `MIGRATE_SOURCE_LABEL` on services that a rollback stopped. */
export const PARKED = 'parked';

/** The state of a Swarm service before the migration stopped it. */
export type PreviousState = Readonly<{
  replicas?: number;
  /** Hostnames of the nodes that ran the service's tasks and therefore have its local volumes. */
  hosts: readonly string[];
}>;

/** A constraint that matches no node. It stops all tasks of a global service. */
const NO_NODE_CONSTRAINT = 'node.id==stopped-by-shoal-migrate';

export function previousStateOf({ Labels }: ServiceSpecJson): PreviousState | undefined {
  const text = Labels?.[MIGRATE_BEFORE_LABEL];
  return text === undefined ? undefined : (JSON.parse(text) as PreviousState);
}

/** Returns a spec that runs no tasks, with the previous state recorded in `MIGRATE_BEFORE_LABEL`. */
export function stoppedSpec(spec: ServiceSpecJson, hosts: readonly string[]): ServiceSpecJson {
  if (previousStateOf(spec) !== undefined) return spec;
  const replicas = spec.Mode?.Replicated === undefined ? {} : { replicas: replicasOf(spec) };
  const before: PreviousState = { ...replicas, hosts };
  const marked = {
    ...spec,
    Labels: { ...spec.Labels, [MIGRATE_BEFORE_LABEL]: JSON.stringify(before) },
  };
  return withoutTasks(marked);
}

/** Returns a service's spec as it was before the migration stopped the service. This is the inverse of `stoppedSpec`. */
export function restartedSpec(spec: ServiceSpecJson): ServiceSpecJson {
  const before = previousStateOf(spec);
  if (before === undefined) return spec;
  const { Placement } = spec.TaskTemplate;
  const constraints = (Placement?.Constraints ?? []).filter((each) => each !== NO_NODE_CONSTRAINT);
  return {
    ...spec,
    Labels: withoutLabel(spec.Labels, MIGRATE_BEFORE_LABEL),
    ...(before.replicas !== undefined && { Mode: { Replicated: { Replicas: before.replicas } } }),
    TaskTemplate: {
      ...spec.TaskTemplate,
      ...(Placement && { Placement: { ...Placement, Constraints: constraints } }),
    },
  };
}

/** Returns a spec for a Shoal service with no tasks and no published ports, so that the original can use the ports. */
export function parkedSpec(spec: ServiceSpecJson): ServiceSpecJson {
  return withoutTasks({
    ...spec,
    Labels: { ...spec.Labels, [MIGRATE_SOURCE_LABEL]: PARKED },
    EndpointSpec: { ...spec.EndpointSpec, Ports: [] },
  });
}

export function replicasOf({ Mode }: ServiceSpecJson): number {
  return Mode?.Replicated?.Replicas ?? 1;
}

/** Reports whether a service should have tasks, even if no node is currently available for them. */
export function isMeantToRun({ Spec }: Pick<ServiceJson, 'Spec'>): boolean {
  return previousStateOf(Spec) === undefined && !(Spec.Mode?.Replicated && replicasOf(Spec) === 0);
}

function withoutTasks(spec: ServiceSpecJson): ServiceSpecJson {
  if (spec.Mode?.Replicated !== undefined)
    return { ...spec, Mode: { Replicated: { Replicas: 0 } } };
  const { Placement } = spec.TaskTemplate;
  const Constraints = [...(Placement?.Constraints ?? []), NO_NODE_CONSTRAINT];
  return {
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, Placement: { ...Placement, Constraints } },
  };
}

function withoutLabel(labels: StringMap | null | undefined, name: string): StringMap {
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([key]) => key !== name));
}
