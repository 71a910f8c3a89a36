// A task's networks have two makers: the data plane for overlays, the host's own networks for node-local ones.
// The data plane owns the namespace, the resolver and the host ports, unless the task is on node-local networks alone.
import { ShoalError } from '../../shared/errors.ts';
import type { Network, PortConfig, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isId } from '../../shared/ids.ts';
import { withoutPrefix } from '../../shared/model/cidr.ts';
import { isLocalDriver } from '../../shared/model/node-local.ts';
import { taskName } from '../../shared/model/task-name.ts';
import type {
  HostAttachment,
  HostNetworkSpec,
  HostNetworks,
  HostWiring,
  PublishRequest,
} from '../network/bridge/types.ts';
import { EGRESS_NETWORK, taskNamespace } from '../network/names.ts';
import type { DataPlane, LocalTask, Wiring } from '../network/types.ts';
import type { ContainerConfig, ContainerEndpoint } from '../runtime/types.ts';
import {
  localTask,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
} from './container-config.ts';
import type { HostFacts } from './template.ts';

export type WiringDeps = Readonly<{
  dataPlane: DataPlane;
  hostNetworks: Pick<HostNetworks, 'attach' | 'detach'>;
  host: HostFacts;
  network(id: string): Network | undefined;
}>;

/** A container that was made before keeps the addresses that its files name. */
export type WiredContainer = Pick<ContainerConfig, 'id'> &
  Partial<Pick<ContainerConfig, 'network'>>;

/** Repeating it is safe. Throws ShoalError `unavailable` while a network is not known here. */
export async function wireTask(
  deps: WiringDeps,
  task: Task,
  container: WiredContainer,
  signal: AbortSignal,
): Promise<Wiring> {
  const local = localTask(task, deps.host, container.id);
  const nodeLocal = task.networks.filter(({ addresses }) => addresses.length === 0);
  if (nodeLocal.length === 0) return deps.dataPlane.attach(local, signal);
  const isShared = local.attachments.length > 0 || local.isBridged;
  const shared = isShared ? await deps.dataPlane.attach(local, signal) : undefined;
  const endpoints = nodeLocal.map(({ networkId, aliases }, index) => ({
    network: networkId,
    definition: definitionOf(networkId, deps.network(networkId)),
    aliases: [task.serviceName, ...aliases],
    ...addressesOf(endpointsOf(container).find((each) => each.networkId === networkId)),
    ...named(local.interfaceNames?.[networkId], shared && shared.interfaces.length + index),
  }));
  const attachment = {
    containerId: container.id,
    name: taskName(task),
    hostname: local.hostname,
    nameservers: local.nameservers,
    endpoints,
    ports: shared
      ? []
      : local.hostPorts.map((port) =>
          publishing(port.protocol, port.targetPort, port.publishedPort),
        ),
    sharedNamespace: shared && taskNamespace(task.id),
  };
  return joined(shared, await deps.hostNetworks.attach(attachment, signal));
}

/** No error when nothing is there. */
export async function unwireTask(
  deps: Pick<WiringDeps, 'dataPlane' | 'hostNetworks'>,
  taskId: string,
  containerId: string,
): Promise<void> {
  await deps.hostNetworks.detach(containerId);
  await deps.dataPlane.detach(taskId);
}

/** The host ports that a container was given, dynamic ones too. */
export function boundPorts({ ports = [] }: ContainerConfig): PortConfig[] {
  return ports.map(({ protocol, target, published }) => ({
    name: '',
    protocol,
    targetPort: target,
    publishedPort: published,
    publishMode: 'host',
  }));
}

/** Whether the data plane has no part in this container. */
export function isOnNodeLocalAlone(config: ContainerConfig): boolean {
  const endpoints = endpointsOf(config);
  return endpoints.length > 0 && endpoints.every(isNodeLocalEnd);
}

/**
 * The data plane's part of a task's wiring, from its container. The saved assignments may lack the task: they are written half
 * a second after a change, and may be unreadable. Its network would go while it runs.
 */
export function wiredTask(taskId: string, config: ContainerConfig): LocalTask | [] {
  const { network, hostname, labels } = config;
  if (network.mode !== 'netns') return [];
  const endpoints = network.endpoints.filter((endpoint) => !isNodeLocalEnd(endpoint));
  const attachments = endpoints
    .filter(({ networkId }) => networkId !== EGRESS_NETWORK)
    .map(({ networkId, address, address6 }) => ({
      networkId,
      address,
      ...(address6 && { address6 }),
    }));
  const isBridged = attachments.length > 0 && attachments.length < endpoints.length;
  const names = endpoints.flatMap(({ networkId, interfaceName }) =>
    interfaceName === undefined ? [] : [[networkId, interfaceName] as const],
  );
  return {
    taskId,
    serviceId: labels[SERVICE_ID_LABEL] ?? '',
    hostname,
    attachments,
    hostPorts: [],
    ...(network.nameservers && { nameservers: network.nameservers }),
    ...(isBridged && { isBridged }),
    ...(names.length > 0 && { interfaceNames: Object.fromEntries(names) }),
  };
}

/** The other part, for `HostNetworks.adopt`; undefined when the task is on no node-local network. */
export function nodeLocalAttachment(config: ContainerConfig): HostAttachment | undefined {
  const { id, name, hostname, labels, network, ports = [] } = config;
  const taskId = labels[TASK_ID_LABEL];
  if (taskId === undefined || network.mode !== 'netns') return undefined;
  if (!network.endpoints.some(isNodeLocalEnd)) return undefined;
  const isShared = !isOnNodeLocalAlone(config);
  return {
    containerId: id,
    name,
    hostname,
    nameservers: network.nameservers,
    endpoints: network.endpoints.flatMap((endpoint, index) => {
      if (!isNodeLocalEnd(endpoint)) return [];
      return {
        network: endpoint.networkId,
        // On a network that `docker network connect` added, the service has no name.
        aliases: isId(endpoint.networkId)
          ? [labels[SERVICE_NAME_LABEL] ?? name, ...endpoint.aliases]
          : endpoint.aliases,
        ...addressesOf(endpoint),
        ...named(endpoint.interfaceName, isShared ? index : undefined),
      };
    }),
    ports: isShared
      ? []
      : ports.map((port) => publishing(port.protocol, port.target, port.published)),
    sharedNamespace: isShared ? taskNamespace(taskId) : undefined,
  };
}

function definitionOf(id: string, network: Network | undefined): HostNetworkSpec {
  const driver = network?.spec?.driver;
  if (network?.spec === undefined || !isLocalDriver(driver)) {
    throw new ShoalError('unavailable', `network ${id} is not known on this host yet`);
  }
  const {
    name,
    labels,
    driverOptions: options,
    internal,
    ipv6,
    ipam: pools,
    configFrom,
  } = network.spec;
  return {
    name,
    driver,
    labels,
    options,
    internal,
    ipv6,
    pools,
    ...(configFrom && { configFrom }),
  };
}

function joined(shared: Wiring | undefined, own: HostWiring): Wiring {
  const added = own.endpoints.map((endpoint) => ({
    ...endpoint,
    name: endpoint.interfaceName,
    isIngress: false,
  }));
  if (shared !== undefined) return { ...shared, interfaces: [...shared.interfaces, ...added] };
  // On a bridge with IPv6 each port is listed for both families.
  const hostPorts = own.hostPorts.filter((_, index) => own.ports[index]?.hostAddress !== '::');
  return { ...own, hostPorts, interfaces: added };
}

function endpointsOf({ network }: WiredContainer): readonly ContainerEndpoint[] {
  return network?.mode === 'netns' ? network.endpoints : [];
}

function isNodeLocalEnd({ endpointId }: ContainerEndpoint): boolean {
  return endpointId !== undefined;
}

/** `index` is the interface's place in a namespace of the data plane. Without both the host's networks choose the name. */
function named(asked: string | undefined, index: number | undefined) {
  const interfaceName = asked ?? (index === undefined ? undefined : `eth${index}`);
  return interfaceName === undefined ? {} : { interfaceName };
}

function addressesOf(endpoint: ContainerEndpoint | undefined) {
  const { address = '', address6 = '' } = endpoint ?? {};
  return { address: withoutPrefix(address), address6: withoutPrefix(address6) };
}

function publishing(given: string, target: number, published: number): PublishRequest {
  const protocol = given === 'udp' || given === 'sctp' ? given : 'tcp';
  return { protocol, target, hostAddress: '', first: published, last: published };
}
