import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import {
  MIGRATE_SOURCE_LABEL,
  MIGRATE_STARTS_LABEL,
  MIGRATE_STOPPED_LABEL,
  SERVICE_NAME_LABEL,
} from '../../shared/labels/names.ts';
import { hostnameOf } from '../output/hostname.ts';
import { canonical } from './canonical.ts';
import {
  type ConvertedContainer,
  convertContainer,
  dependenciesOf,
  isTask,
  nameOf,
  volumesOf,
} from './convert-container.ts';
import { convertNetwork } from './convert-network.ts';
import {
  type ConvertedService,
  convertService,
  localSources,
  localVolumes,
} from './convert-service.ts';
import type { Sharing } from './groups.ts';
import { matchesReference } from './image-names.ts';
import {
  isJob,
  isMeantToRun,
  originalPolicy,
  previousStateOf,
  type RestartPolicy,
  restartedSpec,
} from './labels.ts';
import type { Options } from './plan-types.ts';
import type { DockerSnapshot, ShoalSnapshot } from './snapshots.ts';
import {
  dataOfContainer,
  dataOfService,
  runsOrRestarts,
  type WrittenData,
} from './written-data.ts';

type Common = Sharing &
  Readonly<{
    /**
     * The name shown to the user. The `name` field is not suitable, because it has the kind as a prefix to distinguish
     * a service from a container with the same name.
     */
    title: string;
    /** Whether the original service or container is running in Docker. */
    runs: boolean;
    /** Whether the replacement is started. */
    starts: boolean;
    writes: readonly WrittenData[];
    volumes: readonly string[];
    images: readonly string[];
    networks: readonly string[];
    /** Descriptions of the host resources that the original and its replacement cannot share, such as `port 80/tcp`. */
    exclusive: readonly string[];
    notes: readonly string[];
    problems: readonly string[];
  }>;

export type ServiceMember = Common &
  Readonly<{
    kind: 'service';
    old: ServiceJson;
    converted: ConvertedService;
    digest: string;
    /** The sources of the local volumes, as the spec names them. */
    sources: readonly string[];
    /** The hosts on which the service has tasks, or had them before it was stopped, or else the host that it is pinned to. */
    hosts: readonly string[];
    /** Whether the service has local volumes that could be on any of several hosts. */
    hasUnknownHosts: boolean;
  }>;
export type ContainerMember = Common &
  Readonly<{
    kind: 'container';
    old: ContainerInspectJson;
    converted: ConvertedContainer;
    /** Whether an earlier migration run stopped the Docker container and did not start its Shoal replacement. */
    wasStopped: boolean;
    /** The restart policy that the Docker container had before the migration. */
    policy: RestartPolicy;
  }>;
/**
 * A service or container that is a candidate for migration. The migration code calls it a member, because it belongs to
 * a group that moves together.
 */
export type Member = ServiceMember | ContainerMember;

const volumeKey = (name: string) => `volume ${name}`;
export const serviceKey = (name: string) => `service ${name}`;
export const containerKey = (name: string) => `container ${name}`;
const ALL_PORTS = 'all ports of its host';

export function serviceMember(
  old: ServiceJson,
  snapshot: DockerSnapshot,
  now: ShoalSnapshot,
  options: Options,
): ServiceMember {
  const { Spec } = old;
  const spec = restartedSpec(Spec);
  const runs = isMeantToRun(old);
  const taskHosts =
    (runs ? undefined : previousStateOf(Spec)?.hosts) ?? snapshot.hostsOf.get(old.ID) ?? [];
  const hosts = taskHosts.length > 0 ? taskHosts : pinnedHosts(old, snapshot);
  const volumes = localVolumes(
    spec,
    snapshot.volumes.map(({ Name }) => Name),
  );
  const digest = options.digest(canonical(spec));
  const names = {
    networks: snapshot.networkNames,
    nodes: new Map(snapshot.nodes.map((node) => [node.ID, hostnameOf(node)])),
    here: new Set(now.nodes.map(hostnameOf)),
  };
  const volumeHosts = volumes.length > 0 ? hostsOfCopies(spec, hosts, snapshot, now) : undefined;
  const converted = convertService(Spec, names, digest, volumeHosts);
  const networks = (converted.body.TaskTemplate.Networks ?? []).map(({ Target }) => Target);
  const ports = (spec.EndpointSpec?.Ports ?? [])
    .filter(({ PublishedPort }) => PublishedPort)
    .map(({ PublishedPort, Protocol = 'tcp' }) => `port ${PublishedPort}/${Protocol}`);
  const changesLogDriver =
    !spec.TaskTemplate.LogDriver?.Name && snapshot.logDriver !== now.logDriver;
  const logNote = `will use Shoal's default log driver ${now.logDriver} instead of Docker's default ${snapshot.logDriver}`;
  const isRequested = options.only.includes(Spec.Name);
  return {
    kind: 'service',
    name: serviceKey(Spec.Name),
    title: Spec.Name,
    shares: volumes.map(volumeKey),
    runs,
    starts: isMeantToRun({ Spec: spec }),
    writes: dataOfService(spec, snapshot.volumes),
    sources: localSources(spec),
    volumes,
    images: [spec.TaskTemplate.ContainerSpec?.Image ?? ''],
    networks: networks.filter((name) => name !== 'host'),
    exclusive: networks.includes('host') ? [ALL_PORTS] : ports,
    notes: [...converted.notes, ...(changesLogDriver ? [logNote] : [])],
    problems:
      isJob(spec) && !isRequested
        ? [`migrating a job runs it again: to migrate it anyway, use --service ${Spec.Name}`]
        : converted.problems,
    old,
    converted,
    digest,
    hosts,
    hasUnknownHosts: volumeHosts?.length === 0,
  };
}

/**
 * Returns the Shoal hosts that receive the volumes of the Docker hosts `hosts`, or undefined if a task is certain to
 * run where they are.
 */
function hostsOfCopies(
  { Mode }: ServiceJson['Spec'],
  hosts: readonly string[],
  old: DockerSnapshot,
  now: ShoalSnapshot,
): string[] | undefined {
  if (old.nodes.length > 1)
    return hosts.map((host) => (host === old.hostname ? now.hostname : host));
  return now.nodes.length > 1 && !(Mode?.Global ?? Mode?.GlobalJob) ? [now.hostname] : undefined;
}

/** Returns the hosts that the service's constraints require by hostname or node ID. */
function pinnedHosts({ Spec }: ServiceJson, { nodes }: DockerSnapshot): string[] {
  const normalized = (text: string) => text.replaceAll(/\s/g, '').toLowerCase();
  const constraints = (Spec.TaskTemplate.Placement?.Constraints ?? []).map(normalized);
  const has = (constraint: string) => constraints.includes(normalized(constraint));
  return nodes
    .filter((node) => has(`node.id==${node.ID}`) || has(`node.hostname==${hostnameOf(node)}`))
    .map(hostnameOf);
}

export function containerMember(
  old: ContainerInspectJson,
  {
    containers,
    images,
    hostname,
    networks,
    pools,
    securityOptions = [],
    volumes: existing,
  }: DockerSnapshot,
  { volumes: here, containers: successors }: ShoalSnapshot,
  sharesHost: boolean,
): ContainerMember {
  const names = new Map(containers.map((one) => [one.Id, nameOf(one)]));
  const image = images.find(({ Id }) => Id === old.Image);
  // The image name may have been moved to another image since the container was created.
  const isNamed = image !== undefined && matchesReference(image, old.Config.Image);
  const reference = isNamed ? old.Config.Image : old.Image;
  const converted = convertContainer(old, reference, {
    hostname,
    containers,
    securityOptions,
    networks: networks.map((network) => ({
      id: network.Id,
      name: network.Name,
      driver: network.Driver,
      keepsSubnet:
        Boolean(network.ConfigFrom?.Network) ||
        'IPAM' in convertNetwork(network, pools, sharesHost).body,
    })),
  });
  const volumes = volumesOf(old);
  const { NetworkMode, PortBindings } = old.HostConfig;
  const bound = Object.entries(PortBindings ?? {}).flatMap(([port, bindings]) =>
    (bindings ?? []).flatMap(({ HostPort }) =>
      HostPort ? [`port ${HostPort}/${port.split('/')[1] ?? 'tcp'}`] : [],
    ),
  );
  const successor = successors.find(
    ({ Config }) => Config.Labels?.[MIGRATE_SOURCE_LABEL] === old.Id,
  );
  const wasStopped =
    successor === undefined
      ? wasStoppedForCopy(old, here)
      : successor.State.Status === 'created' &&
        successor.Config.Labels?.[MIGRATE_STARTS_LABEL] !== undefined;
  return {
    kind: 'container',
    name: containerKey(converted.name),
    title: converted.name,
    shares: [
      ...volumes.map(volumeKey),
      ...dependenciesOf(old).map((each) => containerKey(names.get(each) ?? each)),
    ],
    runs: old.State.Running,
    starts: old.State.Running || wasStopped,
    writes: dataOfContainer(old, existing),
    volumes,
    images: [old.Image],
    networks: Object.keys(old.NetworkSettings.Networks ?? {}),
    exclusive: NetworkMode === 'host' ? [ALL_PORTS] : bound,
    notes: converted.notes,
    problems: [
      ...converted.problems,
      ...(image === undefined ? ['the image no longer exists in Docker'] : []),
    ],
    old,
    converted,
    wasStopped,
    policy: originalPolicy(old, successor),
  };
}

/** A service or container that runs, or that its daemon can start at any time. `name` is its key. */
export type Writer = Readonly<{ name: string; writes: readonly WrittenData[] }>;

/** Returns the workloads of one engine that can write data. A job counts only while it has a container on this host. */
export function writersOf(
  { services, containers }: Pick<DockerSnapshot, 'services' | 'containers'>,
  volumes: DockerSnapshot['volumes'],
): Writer[] {
  return [
    ...services
      .filter((one) => isMeantToRun(one) && !isJob(one.Spec))
      .map(({ Spec }) => ({ name: serviceKey(Spec.Name), writes: dataOfService(Spec, volumes) })),
    ...containers
      .filter(runsOrRestarts)
      .map((one) => ({ name: keyOf(one), writes: dataOfContainer(one, volumes) })),
  ];
}

/** Returns the key of a standalone container, or of a task's service. */
function keyOf(container: ContainerInspectJson): string {
  const service = container.Config.Labels?.[SERVICE_NAME_LABEL];
  return isTask(container) && service ? serviceKey(service) : containerKey(nameOf(container));
}

/** Reports whether `shoal migrate` stopped the Docker container to copy its volumes. */
export function wasStoppedForCopy(
  old: ContainerInspectJson,
  here: ShoalSnapshot['volumes'],
): boolean {
  return volumesOf(old).some((name) =>
    here.get(name)?.labels[MIGRATE_STOPPED_LABEL]?.split(',').includes(nameOf(old)),
  );
}

/** Returns the keys of the services and containers that have a volume mounted in a running container. */
export function usersOf(volume: string, containers: readonly ContainerInspectJson[]): string[] {
  return containers
    .filter((one) => one.State.Running && volumesOf(one).includes(volume))
    .map(keyOf);
}

/**
 * Classifies the Shoal object that has the same name as the Docker service or container. It is `same` if it was
 * migrated from the current original, `changed` if it was migrated from a different original, and `foreign` if the
 * migration did not create it.
 */
export function targetState(
  member: Member,
  now: ShoalSnapshot,
): 'none' | 'same' | 'changed' | 'foreign' {
  const labels =
    member.kind === 'service'
      ? now.services.find(({ Spec }) => Spec.Name === member.title)?.Spec.Labels
      : now.containers.find((one) => nameOf(one) === member.title)?.Config.Labels;
  if (labels === undefined) return 'none';
  const source = labels?.[MIGRATE_SOURCE_LABEL];
  if (source === undefined) return 'foreign';
  return source === (member.kind === 'service' ? member.digest : member.old.Id)
    ? 'same'
    : 'changed';
}
