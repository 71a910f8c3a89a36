import type { MountJson, ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { MIGRATE_SOURCE_LABEL } from '../../shared/labels/names.ts';
import { linearRegExp, quoteRegExp } from '../../shared/text/io/linear-regexp.ts';
import { restartedSpec } from './labels.ts';

/** Lookup tables for resolving the references in a service spec. */
export type ServiceNames = Readonly<{
  /** Network names and node hostnames, by their IDs in the Docker swarm. */
  networks: ReadonlyMap<string, string>;
  nodes: ReadonlyMap<string, string>;
  /** Hostnames of the nodes in the Shoal cluster. */
  here: ReadonlySet<string>;
}>;

/** The body for `POST /services/create`, and any problems that prevent the service from being migrated. */
export type ConvertedService = Readonly<{
  body: ServiceSpecJson;
  problems: readonly string[];
  notes: readonly string[];
}>;

/**
 * Converts a Swarm service spec for Shoal. References to other objects use names, because IDs differ between the
 * clusters. `hosts` lists the hosts that have the service's local volumes. It is undefined if the service
 * cannot be scheduled away from them.
 */
export function convertService(
  old: ServiceSpecJson,
  names: ServiceNames,
  digest: string,
  hosts?: readonly string[],
): ConvertedService {
  const spec = restartedSpec(old);
  const { ContainerSpec: container, ...task } = spec.TaskTemplate;
  const problems: string[] = [];
  if (container === undefined || (task.Runtime ?? 'container') !== 'container') {
    problems.push(`the task runtime "${task.Runtime}" is not supported`);
  }
  if (container?.Privileges?.CredentialSpec)
    problems.push('credential specs are only supported on Windows');
  if (container?.Configs?.some(({ Runtime }) => Runtime !== undefined && Runtime !== null)) {
    problems.push('using a config as a credential spec is not supported');
  }
  const given = task.Networks?.length ? task.Networks : spec.Networks;
  const networks = (given ?? []).map((one) => ({
    ...one,
    Target: names.networks.get(one.Target) ?? one.Target,
  }));
  const own = (task.Placement?.Constraints ?? []).map((text) => byHostname(text, names.nodes));
  const [home, ...others] = hosts ?? [];
  // A label does not pin a service, because several nodes can have it.
  const isPinned = own.some((text) => /^node\.(id|hostname|ip)\s*==/.test(text.trim()));
  const hasHome = home !== undefined && others.length === 0 && !isPinned;
  const isHeld = hasHome && names.here.has(home);
  const Constraints = isHeld ? [...own, `node.hostname==${home}`] : own;
  const body: ServiceSpecJson = {
    ...spec,
    Labels: { ...spec.Labels, [MIGRATE_SOURCE_LABEL]: digest },
    TaskTemplate: {
      ...task,
      ...(Constraints.length > 0 && { Placement: { ...task.Placement, Constraints } }),
      Networks: networks,
      ...(container && {
        ContainerSpec: {
          ...container,
          ...(container.Secrets && {
            Secrets: container.Secrets.map(({ SecretID: _, ...one }) => one),
          }),
          ...(container.Configs && {
            Configs: container.Configs.map(({ ConfigID: _, ...one }) => one),
          }),
        },
      }),
    },
  };
  const { Networks: _, ...withoutOldForm } = body;
  return {
    body: withoutOldForm,
    problems,
    notes: [
      ...(container?.Mounts?.some(({ Type, Source }) => Type === 'volume' && !Source)
        ? ['anonymous volumes start empty']
        : []),
      ...(isHeld
        ? [`a constraint is added to pin the service to ${home}, which has its volume`]
        : []),
      ...(hasHome && !isHeld
        ? ['add a constraint to pin the service to the node that its volume is copied to']
        : []),
      ...own.flatMap((text) => {
        const [, hostname = ''] = /^\s*node\.hostname\s*==\s*(\S+)\s*$/.exec(text) ?? [];
        return hostname === '' || names.here.has(hostname)
          ? []
          : [`a constraint requires node ${hostname}, which is not in the Shoal cluster`];
      }),
    ],
  };
}

/** Returns the sources of the service's volumes that are directories on its hosts. They can contain templates. */
export function localSources({ TaskTemplate }: ServiceSpecJson): string[] {
  return (TaskTemplate.ContainerSpec?.Mounts ?? [])
    .filter(isLocal)
    .map(({ Source = '' }) => Source);
}

/** Returns the local sources of a service, and the volumes in `existing` that their templates can produce. */
export function localVolumes(spec: ServiceSpecJson, existing: readonly string[]): string[] {
  return localSources(spec).flatMap((source) => [
    ...new Set([source, ...volumesMatching(source, spec.Name, existing)]),
  ]);
}

/** Returns the `names` that a source can refer to. The source can be a template, such as `data-{{.Task.Slot}}`. */
export function volumesMatching(
  source: string,
  service: string,
  names: readonly string[],
): string[] {
  if (!source.includes('{{')) return names.filter((name) => name === source);
  const parts = source.replaceAll(/\{\{\s*\.Service\.Name\s*\}\}/g, service).split(/(\{\{.*?\}\})/);
  const patterns = parts.map((part) => {
    if (!part.startsWith('{{')) return quoteRegExp(part);
    return /^\{\{\s*\.Task\.Slot\s*\}\}$/.test(part) ? '\\d+' : '.+';
  });
  const pattern = linearRegExp(`^${patterns.join('')}$`);
  return names.filter((name) => pattern.test(name));
}

function isLocal({ Type, Source = '', VolumeOptions }: MountJson): boolean {
  const { Name = '', Options } = VolumeOptions?.DriverConfig ?? {};
  const isOnDevice = Object.keys(Options ?? {}).length > 0;
  return Type === 'volume' && Source !== '' && ['', 'local'].includes(Name) && !isOnDevice;
}

function byHostname(constraint: string, nodes: ServiceNames['nodes']): string {
  const [, operator = '', id = ''] = /^\s*node\.id\s*(==|!=)\s*(\S+)\s*$/.exec(constraint) ?? [];
  const hostname = nodes.get(id);
  return hostname === undefined ? constraint : `node.hostname${operator}${hostname}`;
}
