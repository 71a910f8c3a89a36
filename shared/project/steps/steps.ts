import type { ClusterVolumeBody } from '../../docker/api/cluster-volume.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { BUILD_INPUTS_LABEL, STACK_IMAGE_LABEL } from '../../labels/names.ts';
import { sameValue } from '../../model/equal.ts';
import { routeAddresses, routesOf } from '../../model/http/routes.ts';
import { isShipmentName, withoutVersion } from '../../model/secret/versions.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import { withOrderOf } from '../../model/service/list-order.ts';
import { type Meaning, withMeaning } from '../compose/meaning.ts';
import type { Tree } from '../compose/reader.ts';
import type { NetworkBody, Stack, StackFile } from '../compose/stack.ts';
import { withoutDefaults, withoutUpdateDefaults } from '../compose/without-defaults.ts';
import { merged } from './merge.ts';

/** The body of `POST /secrets/create` and of `POST /configs/create`. */
export type FileBody = Readonly<{
  Name: string;
  Labels: Readonly<Record<string, string>>;
  /** The content in base64. */
  Data: string;
  Driver?: StackFile['driver'];
  Templating?: Readonly<{ Name: string }>;
}>;

/** One step of a deployment. The variants are listed in execution order. */
export type Step =
  | Readonly<{ kind: 'create-network'; name: string; network: NetworkBody }>
  | Readonly<{ kind: 'create-secret' | 'create-config'; name: string; file: FileBody }>
  | Readonly<{ kind: 'create-volume'; name: string; volume: ClusterVolumeBody }>
  | Readonly<{ kind: 'expand-volume' | 'limit-volume'; name: string; bytes: number }>
  | Readonly<{ kind: 'create'; name: string; spec: ServiceSpecJson }>
  /** `replaces` is set if the update replaces the tasks. `change` computes the new spec from the live spec. */
  | Readonly<{
      kind: 'update';
      name: string;
      replaces: boolean;
      change: (live: ServiceSpecJson) => ServiceSpecJson;
    }>
  | Readonly<{ kind: 'remove'; name: string }>;

/**
 * Returns the steps that turn one version of a stack into the next. `before` is the Compose representation of the
 * running services. Only the differences are applied to the live specs, so settings that Compose cannot express are
 * preserved.
 */
export function stepsBetween(
  before: Stack | undefined,
  after: Stack,
  existingNetworks: ReadonlySet<string>,
  merge = merged,
): readonly Step[] {
  const old = new Map((before?.services ?? []).map((spec) => [spec.Name, withoutDefaults(spec)]));
  const wanted = new Set(after.services.map(({ Name }) => Name));
  return [
    ...after.networks
      .filter(({ Name }) => !existingNetworks.has(Name))
      .map((network): Step => ({ kind: 'create-network', name: network.Name, network })),
    // Remove obsolete services before creating or updating others, to free their published ports.
    ...[...old.keys()]
      .filter((name) => !wanted.has(name))
      .map((name): Step => ({ kind: 'remove', name })),
    ...releasingFirst(after.services, old).flatMap((given): readonly Step[] => {
      const was = old.get(given.Name);
      if (was === undefined) return [{ kind: 'create', name: given.Name, spec: given }];
      const spec = withOrderOf(was, withoutDefaults(given));
      if (sameValue(was, spec)) return [];
      // With a route or the Compose life cycle, a default that is sent back would become a setting.
      const base = (live: ServiceSpecJson) =>
        addressesOf(spec).length > 0 || hasComposeLifecycle(spec.Labels ?? {})
          ? withoutUpdateDefaults(live)
          : live;
      // An update that omits the steps would keep them.
      const next = was.PreStart ? { PreStart: [], ...spec } : spec;
      const change = (live: ServiceSpecJson) =>
        merge(base(live) as unknown as Tree, was as unknown as Tree, next as unknown as Tree);
      return [
        {
          kind: 'update',
          name: spec.Name,
          replaces:
            !sameValue(was.TaskTemplate, spec.TaskTemplate) ||
            (addressesOf(was).length === 0 && addressesOf(spec).length > 0),
          change: change as unknown as (live: ServiceSpecJson) => ServiceSpecJson,
        },
      ];
    }),
  ];
}

/**
 * Returns a step that also records the meaning of its service. The label never causes an update of its own, because
 * that update would replace the service's rollback target.
 */
export function recordingMeaning(step: Step, meaning: Meaning): Step {
  return withSpec(step, (spec) => withMeaning(spec, meaning));
}

/** Like `recordingMeaning`, for the inputs of the service's build. `labels` has them by image. */
export function recordingBuild(step: Step, labels: ReadonlyMap<string, string> | undefined): Step {
  return withSpec(step, (spec) => {
    const inputs = labels?.get(spec.Labels?.[STACK_IMAGE_LABEL] ?? '');
    return inputs ? { ...spec, Labels: { ...spec.Labels, [BUILD_INPUTS_LABEL]: inputs } } : spec;
  });
}

function withSpec(step: Step, edit: (spec: ServiceSpecJson) => ServiceSpecJson): Step {
  if (step.kind === 'create') return { ...step, spec: edit(step.spec) };
  if (step.kind !== 'update') return step;
  return { ...step, change: (live) => edit(step.change(live)) };
}

function addressesOf(spec: ServiceSpecJson | undefined): string[] {
  return routeAddresses(routesOf(spec?.Labels ?? {}));
}

/** Returns the HTTP routes and published ports of a service, which no other service can use. */
export function claimsOf(spec: ServiceSpecJson | undefined): string[] {
  const ports = (spec?.EndpointSpec?.Ports ?? []).filter(({ PublishedPort }) => PublishedPort);
  return [...addressesOf(spec), ...ports.map((port) => `${port.PublishedPort}/${port.Protocol}`)];
}

/** Puts the services that give up a route or a port first, so that another service of the stack can take it over. */
function releasingFirst(
  services: readonly ServiceSpecJson[],
  old: ReadonlyMap<string, ServiceSpecJson>,
): ServiceSpecJson[] {
  const releasing = services.filter((spec) => {
    const kept = new Set(claimsOf(spec));
    return claimsOf(old.get(spec.Name)).some((address) => !kept.has(address));
  });
  return [...new Set([...releasing, ...services])];
}

/** Reports whether a step creates a version of a secret or config, or the secret of shipped files. The plan names their changes. */
export function hasGeneratedName({ kind, name }: Step): boolean {
  const isFile = kind === 'create-secret' || kind === 'create-config';
  return isFile && (withoutVersion(name) !== name || isShipmentName(name));
}

/** Reports whether a step creates a service or replaces its tasks. */
export const startsTasks = (step: Step): boolean =>
  step.kind === 'create' || (step.kind === 'update' && step.replaces);

export const deploysService = ({ kind }: Step): boolean => kind === 'create' || kind === 'update';
