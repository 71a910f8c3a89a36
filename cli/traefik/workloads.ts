import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import {
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
  HTTP_PREFIX,
  STACK_LABEL,
} from '../../shared/labels/names.ts';
import { isTraefikLabel, type Workload } from './sections.ts';

/** Traefik reads the labels of services in a swarm, and those of containers elsewhere. A Compose file can have either. */
export function serviceWorkload({ Name, Labels, TaskTemplate }: ServiceSpecJson): Workload {
  const stack = Labels?.[STACK_LABEL] ?? '';
  return {
    name: Name,
    stack,
    key: stack !== '' && Name.startsWith(`${stack}_`) ? Name.slice(stack.length + 1) : Name,
    labels: { ...TaskTemplate.ContainerSpec?.Labels, ...Labels },
    aliases: (TaskTemplate.Networks ?? []).flatMap(({ Aliases }) => Aliases ?? []),
  };
}

/** Returns the services that the containers would become in a stack. The replicas of a Compose service yield one. */
export function containerWorkloads(containers: readonly ContainerInspectJson[]): Workload[] {
  const workloads = containers.map(({ Name, Config }): Workload => {
    const labels = Config.Labels ?? {};
    const container = Name.replace(/^\//, '');
    const stack = labels[COMPOSE_PROJECT_LABEL] ?? '';
    const key = labels[COMPOSE_SERVICE_LABEL] ?? container;
    return {
      name: stack === '' ? key : `${stack}_${key}`,
      stack,
      key,
      labels,
      aliases: [container],
    };
  });
  return [...Map.groupBy(workloads, ({ name }) => name).values()].flatMap((replicas) =>
    replicas
      .slice(0, 1)
      .map((first) => ({ ...first, aliases: replicas.flatMap(({ aliases }) => aliases) })),
  );
}

/** Reports whether a workload has Traefik labels and no routes yet. */
export function needsTranslation({ labels }: Workload): boolean {
  const names = Object.keys(labels);
  return names.some(isTraefikLabel) && !names.some((name) => name.startsWith(HTTP_PREFIX));
}
