import type { StringMap } from '../../shared/docker/api/common.ts';
import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import {
  MIGRATE_BEFORE_LABEL,
  MIGRATE_POLICY_LABEL,
  MIGRATE_SOURCE_LABEL,
  MIGRATE_VERIFIED_LABEL,
} from '../../shared/labels/names.ts';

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

/** The record of a comparison that found a Shoal volume to be a complete copy of a Docker volume. */
export type Verification = Readonly<{
  /** The hostname of the Docker host. */
  host: string;
  /** The digest of the files in Docker's volume. */
  digest: string;
  /** The Unix time at which the reading of Docker's volume started. */
  atMs: number;
}>;

export type RestartPolicy = NonNullable<ContainerInspectJson['HostConfig']['RestartPolicy']>;

export const NO_RESTART: RestartPolicy = { Name: 'no' };

export const restarts = ({ Name }: RestartPolicy = {}): boolean => Boolean(Name) && Name !== 'no';

/** Returns the restart policy that a Docker container had before a migration disabled it. */
export function originalPolicy(
  original: ContainerInspectJson,
  successor: ContainerInspectJson | undefined,
): RestartPolicy {
  const { RestartPolicy: current = NO_RESTART } = original.HostConfig;
  if (restarts(current) || successor === undefined) return current;
  const text = successor.Config.Labels?.[MIGRATE_POLICY_LABEL];
  if (text !== undefined) return JSON.parse(text) as RestartPolicy;
  return successor.HostConfig.RestartPolicy ?? NO_RESTART;
}

export function verificationOf(labels: StringMap | null | undefined): Verification | undefined {
  const text = labels?.[MIGRATE_VERIFIED_LABEL];
  return text === undefined ? undefined : (JSON.parse(text) as Verification);
}

/** A constraint that matches no node. It stops all tasks of a global service. */
const NO_NODE_CONSTRAINT = 'node.id==stopped-by-shoal-migrate';

export function previousStateOf({ Labels }: ServiceSpecJson): PreviousState | undefined {
  const text = Labels?.[MIGRATE_BEFORE_LABEL];
  return text === undefined ? undefined : (JSON.parse(text) as PreviousState);
}

/** Returns a spec that runs no tasks, with the previous state recorded in `MIGRATE_BEFORE_LABEL`. */
export function stoppedSpec(spec: ServiceSpecJson, hosts: readonly string[]): ServiceSpecJson {
  // A service that was started again after an earlier migration is stopped with its new settings.
  if (previousStateOf(spec) !== undefined && !isMeantToRun({ Spec: spec })) return spec;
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
  if (Spec.Mode?.Replicated !== undefined) return replicasOf(Spec) > 0;
  return !Spec.TaskTemplate.Placement?.Constraints?.includes(NO_NODE_CONSTRAINT);
}

export const isJob = ({ Mode }: ServiceSpecJson): boolean =>
  (Mode?.ReplicatedJob ?? Mode?.GlobalJob) !== undefined;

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
