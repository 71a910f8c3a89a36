import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { withoutDigest } from '../../docker/reference.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../labels/names.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import { isPersistentMount, mountOfJson } from '../../model/volume/classify.ts';
import { nearest } from '../../text/nearest.ts';
import { mountsOf } from './bind-records.ts';

/**
 * Suggests an availability group for services with data whose names differ only in a number and that have one image.
 * A set in which any service has a group gets no suggestion, and neither does one without a service in `changed`.
 */
export function groupSuggestions(
  stack: string,
  services: readonly ServiceSpecJson[],
  changed: ReadonlySet<string>,
): string[] {
  const keyOf = ({ Name }: ServiceSpecJson) => Name.slice(stack.length + 1);
  const sets = Map.groupBy(
    services.filter((spec) => /\d/.test(keyOf(spec)) && isServerWithData(spec)),
    (spec) =>
      `${keyOf(spec).replace(/\d+/g, '0')} ${withoutDigest(spec.TaskTemplate.ContainerSpec?.Image ?? '')}`,
  );
  return [...sets.values()].flatMap((set) => {
    const [first, second] = set;
    if (first === undefined || second === undefined) return [];
    if (set.some(isMember)) return [];
    const names = set.map(({ Name }) => Name).sort();
    if (!names.some((name) => changed.has(name))) return [];
    const group = keyOf(first).replace(/[-_.]?\d+/g, '') || 'members';
    return `${names.slice(0, -1).join(', ')} and ${names.at(-1)} have one image and data, and a deployment stops them together: if they are members of one cluster, add "x-availability-group: ${group}" to each`;
  });
}

/** Warns about the services that join a group and cannot be reached until they are healthy. `live` are the deployed specs. */
export function groupDiscoveryNotes(
  services: readonly ServiceSpecJson[],
  live: readonly ServiceSpecJson[],
): string[] {
  const known = new Set(live.filter(isMember).map(({ Name }) => Name));
  const names = services
    .filter(
      (spec) => isMember(spec) && !known.has(spec.Name) && spec.EndpointSpec?.Mode !== 'dnsrr',
    )
    .filter(({ Labels }) => !hasComposeLifecycle(Labels))
    .filter(
      ({ TaskTemplate }) =>
        (TaskTemplate.ContainerSpec?.Healthcheck?.Test?.[0] ?? 'NONE') !== 'NONE',
    )
    .map(({ Name }) => Name);
  if (names.length === 0) return [];
  return [
    `the other members cannot reach ${names.join(', ')} before the health check passes: if that check needs a quorum, set "deploy.endpoint_mode: dnsrr"`,
  ];
}

/** Warns about a service that starts a group of its own, whose name resembles that of a group with several members. */
export function misspelledGroupNotes(
  services: readonly ServiceSpecJson[],
  live: readonly ServiceSpecJson[],
): string[] {
  const [groups, known] = [[...membersByGroup(services)], membersByGroup(live)];
  const larger = groups.filter(([, names]) => names.length > 1).map(([group]) => group);
  return groups.flatMap(([group, names]) => {
    const meant = names.length === 1 && !known.has(group) ? nearest(group, larger) : undefined;
    return meant === undefined
      ? []
      : `${names[0]} is the only member of availability group ${group}: did you mean ${meant}?`;
  });
}

function membersByGroup(services: readonly ServiceSpecJson[]): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const { Name, Labels } of services) {
    const group = Labels?.[AVAILABILITY_GROUP_LABEL];
    if (group !== undefined) groups.set(group, [...(groups.get(group) ?? []), Name]);
  }
  return groups;
}

function isMember({ Labels }: ServiceSpecJson): boolean {
  return Labels?.[AVAILABILITY_GROUP_LABEL] !== undefined;
}

function isServerWithData(spec: ServiceSpecJson): boolean {
  if (spec.Mode.ReplicatedJob || spec.Mode.GlobalJob) return false;
  return mountsOf(spec).some((mount) => isPersistentMount(mountOfJson(mount)));
}
