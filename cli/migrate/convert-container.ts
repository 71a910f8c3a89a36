import type { StringMap } from '../../shared/docker/api/common.ts';
import type { ContainerInspectJson, EndpointJson } from '../../shared/docker/api/container.ts';
import { MIGRATE_SOURCE_LABEL, TASK_ID_LABEL } from '../../shared/labels/names.ts';
import { convertMounts } from './convert-mounts.ts';

export type ConvertedContainer = Readonly<{
  name: string;
  body: Readonly<{ Labels: StringMap; [field: string]: unknown }>;
  problems: readonly string[];
  notes: readonly string[];
}>;

/** Reports whether a container is a Swarm task. Tasks are migrated through their services. */
export function isTask({ Config }: ContainerInspectJson): boolean {
  return Config.Labels?.[TASK_ID_LABEL] !== undefined;
}

export const nameOf = ({ Name }: Pick<ContainerInspectJson, 'Name'>): string =>
  Name.replace(/^\//, '');

/**
 * Returns the names or IDs of the containers that this container depends on through shared namespaces, links or
 * volumes. They must be created first.
 */
export function dependenciesOf({ HostConfig }: ContainerInspectJson): string[] {
  const { NetworkMode = '', PidMode = '', IpcMode = '', Links, VolumesFrom } = HostConfig;
  return [
    ...[NetworkMode, PidMode, IpcMode].flatMap((mode) =>
      mode.startsWith('container:') ? [mode.slice('container:'.length)] : [],
    ),
    ...(Links ?? []).map((link) => (link.split(':')[0] ?? '').replace(/^\//, '')),
    ...(VolumesFrom ?? []).map((one) => one.split(':')[0] ?? ''),
  ];
}

/** Returns the named and anonymous volumes that a container mounts. */
export function volumesOf({ Mounts }: ContainerInspectJson): string[] {
  return (Mounts ?? []).flatMap(({ Type, Name }) => (Type === 'volume' && Name ? [Name] : []));
}

/** Information about the Docker host that is needed to convert its containers. */
export type SourceHost = Readonly<{
  hostname: string;
  containers: readonly ContainerInspectJson[];
  /** `keepsSubnet` is set if the network gets the same subnets in Shoal, so that static addresses stay valid. */
  networks: readonly Readonly<{ id: string; name: string; driver: string; keepsSubnet: boolean }>[];
  /** `SecurityOptions` from `docker info`. These daemon settings do not appear when a container is inspected. */
  securityOptions: readonly string[];
}>;

/** Returns the body of `POST /containers/create` for a container. `image` is the name of its image in Shoal. */
export function convertContainer(
  container: ContainerInspectJson,
  image: string,
  host: SourceHost,
): ConvertedContainer {
  const { Id, Config, HostConfig } = container;
  const notes: string[] = [];
  const find = (reference: string) =>
    host.containers.find((one) => nameOf(one) === reference) ??
    host.containers.find((one) => one.Id.startsWith(reference));
  const byName = (mode: string) => {
    const [, reference] = /^container:(.+)$/.exec(mode) ?? [];
    const other = reference === undefined ? undefined : find(reference);
    return other === undefined ? mode : `container:${nameOf(other)}`;
  };
  const { NetworkMode = '', PidMode = '', IpcMode = '', Runtime = '' } = HostConfig;
  const { MaskedPaths, ReadonlyPaths, ...kept } = HostConfig;
  const isOnNetworks = !/^(host|none|container:.*)$/.test(NetworkMode);
  const joinsContainer = NetworkMode.startsWith('container:');
  const endpoints = Object.entries((isOnNetworks && container.NetworkSettings.Networks) || {}).map(
    ([name, one]) => [name, convertEndpoint(container, name, one, host, notes)] as const,
  );
  const donors = (HostConfig.VolumesFrom ?? []).flatMap((entry) => {
    const [reference = '', ...mode] = entry.split(':');
    const donor = find(reference);
    return donor === undefined ? [] : [{ donor, entry: [nameOf(donor), ...mode].join(':') }];
  });
  const inherited = donors.flatMap(({ donor }) => donor.Mounts ?? []);
  const options = HostConfig.SecurityOpt ?? [];
  const addsNoNewPrivileges =
    host.securityOptions.includes('name=no-new-privileges') &&
    !options.some((option) => option.startsWith('no-new-privileges'));
  if (host.securityOptions.includes('name=userns') && HostConfig.UsernsMode !== 'host') {
    notes.push('will run without the user namespace that userns-remap provides in Docker');
  }
  if (container.State.Status === 'paused')
    notes.push('is paused in Docker, but will not be paused in Shoal');
  return {
    name: nameOf(container),
    body: {
      ...Config,
      Image: image,
      Hostname: hostnameOf(container, host),
      // After `--entrypoint ''`, inspect shows no entrypoint. Omitting the field would restore the image's entrypoint.
      Entrypoint: Config.Entrypoint?.length ? Config.Entrypoint : [''],
      // Inspect lists the image's exposed ports, but a create request cannot combine them with `--network
      // container:NAME`.
      ...(joinsContainer && { ExposedPorts: {} }),
      Labels: { ...Config.Labels, [MIGRATE_SOURCE_LABEL]: Id },
      HostConfig: {
        ...kept,
        ...(MaskedPaths && !isDefaultMask(MaskedPaths) && { MaskedPaths }),
        ...(ReadonlyPaths && !isDefaultReadonly(ReadonlyPaths) && { ReadonlyPaths }),
        ...(addsNoNewPrivileges && { SecurityOpt: [...options, 'no-new-privileges'] }),
        ContainerIDFile: '',
        NetworkMode: isOnNetworks
          ? primaryNetwork(
              NetworkMode,
              endpoints.map(([name]) => name),
              host,
            )
          : byName(NetworkMode),
        PidMode: byName(PidMode),
        IpcMode: byName(IpcMode),
        Links: (HostConfig.Links ?? []).map(shortLink),
        VolumesFrom: donors.map(({ entry }) => entry),
        Runtime: /runc/.test(Runtime) ? '' : Runtime,
        ...convertMounts(container, new Set(inherited.map(({ Destination }) => Destination))),
      },
      NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) },
    },
    problems: HostConfig.AutoRemove
      ? [
          'the container was started with --rm, so Docker removes it when it stops: recreate it manually in Shoal',
        ]
      : [],
    notes,
  };
}

/**
 * Returns the hostname to request, or an empty string if the daemon must derive it. A hostname that Docker generated is
 * kept, because programs such as RabbitMQ store their data under the hostname. The exception is a container that mounts
 * Docker's socket, because it may use its hostname as its container ID in API calls.
 */
function hostnameOf(
  { Id, Config, HostConfig, Mounts }: ContainerInspectJson,
  host: SourceHost,
): string {
  const { Hostname = '' } = Config;
  const { NetworkMode = '', UTSMode } = HostConfig;
  const hasSocket = Mounts?.some(({ Source = '' }) => Source.endsWith('/docker.sock'));
  const isDerived =
    UTSMode === 'host' ||
    NetworkMode.startsWith('container:') ||
    (NetworkMode === 'host' && Hostname === host.hostname) ||
    (hasSocket && Hostname === Id.slice(0, 12));
  return isDerived ? '' : Hostname;
}

/**
 * Returns the name of the container's primary network. `NetworkMode` keeps its value from creation time, so it can be
 * an ID, or a network from which the container was disconnected.
 */
function primaryNetwork(mode: string, attached: readonly string[], host: SourceHost): string {
  const wanted = ['', 'default'].includes(mode) ? 'bridge' : mode;
  if (attached.includes(wanted)) return wanted;
  const byId = host.networks.find(
    ({ id, name }) => id.startsWith(wanted) && attached.includes(name),
  );
  return byId?.name ?? attached[0] ?? 'none';
}

function convertEndpoint(
  { Id }: ContainerInspectJson,
  name: string,
  { Aliases, Links, DriverOpts, IPAMConfig, MacAddress, GwPriority }: EndpointJson,
  host: SourceHost,
  notes: string[],
): EndpointJson {
  const network = host.networks.find((one) => one.name === name);
  const address = IPAMConfig?.IPv4Address || IPAMConfig?.IPv6Address;
  const losesAddress = Boolean(address) && !network?.keepsSubnet;
  if (losesAddress)
    notes.push(
      `will not keep the address ${address}, because network ${name} gets a different subnet`,
    );
  const addresses = losesAddress ? { LinkLocalIPs: IPAMConfig?.LinkLocalIPs ?? [] } : IPAMConfig;
  // Do not keep a MAC address that starts with 02:42. Before version 28, Docker generated such addresses from the IP
  // address.
  const keepsMac =
    MacAddress &&
    !MacAddress.startsWith('02:42:') &&
    /^(bridge|macvlan)$/.test(network?.driver ?? '');
  return {
    ...(name !== 'bridge' && { Aliases: (Aliases ?? []).filter((one) => one !== Id.slice(0, 12)) }),
    ...(Links && { Links }),
    ...(DriverOpts && { DriverOpts }),
    ...(Object.values(addresses ?? {}).some((value) => value?.length) && {
      IPAMConfig: addresses ?? null,
    }),
    ...(keepsMac && { MacAddress }),
    ...(GwPriority ? { GwPriority } : {}),
  };
}

/** Paths that every supported version of Docker masks. Shoal applies its own current defaults in place of Docker's. */
const ALWAYS_MASKED = ['/proc/acpi', '/proc/kcore', '/proc/keys', '/proc/scsi', '/sys/firmware'];
const MASKED_BY_DEFAULT =
  /^\/proc\/(asound|interrupts|latency_stats|timer_list|timer_stats|sched_debug)$|^\/sys\/devices\/(virtual\/powercap|system\/cpu\/cpu\d+\/thermal_throttle)$/;
const READONLY_BY_DEFAULT = '/proc/bus /proc/fs /proc/irq /proc/sys /proc/sysrq-trigger';

const isDefaultMask = (paths: readonly string[]) =>
  ALWAYS_MASKED.every((path) => paths.includes(path)) &&
  paths.every((path) => ALWAYS_MASKED.includes(path) || MASKED_BY_DEFAULT.test(path));
const isDefaultReadonly = (paths: readonly string[]) => paths.join(' ') === READONLY_BY_DEFAULT;

/** Converts a link from the inspect format, `/db:/web/db`, to the request format, `db:db`. */
export function shortLink(link: string): string {
  const [name = '', alias = ''] = link.split(':');
  return `${name.replace(/^\//, '')}:${alias.split('/').at(-1) || name}`;
}
