// Two components attach a task's networks. The data plane handles overlay networks, and HostNetworks handles node-local
// ones. The data plane owns the namespace, the resolver and the host ports, unless the task only has node-local
// networks.

import { ShoalError } from '../../../shared/errors.ts';
import type { Network, PortConfig, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { isId } from '../../../shared/ids.ts';
import {
  PRE_START_STEP_LABEL,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
} from '../../../shared/labels/names.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import { isLocalDriver } from '../../../shared/model/network/node-local.ts';
import {
  hasHostAddress,
  hostAddressesOf,
  portNameFor,
} from '../../../shared/model/network/port-address.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { taskName } from '../../../shared/model/service/task-name.ts';
import type { HostFacts } from '../../containers/common/task-template.ts';
import type { ContainerConfig, ContainerEndpoint } from '../../containers/runtime/types.ts';
import type {
  HostAttachment,
  HostNetworkSpec,
  HostNetworkStatus,
  HostNetworks,
  PublishRequest,
} from '../../network/bridge/types.ts';
import { EGRESS_NETWORK, taskNamespace } from '../../network/model/names.ts';
import type { DataPlane, LocalTask, TaskNetworking } from '../../network/model/types.ts';
import { localTask } from './container-config.ts';

export type AttachDeps = Readonly<{
  dataPlane: DataPlane;
  hostNetworks: Pick<HostNetworks, 'attach' | 'detach'>;
  host: HostFacts;
  network(id: string): Network | undefined;
}>;

/** The container to attach. An existing container keeps its addresses, because its hosts file refers to them. */
export type AttachableContainer = Pick<ContainerConfig, 'id'> &
  Partial<Pick<ContainerConfig, 'network'>>;

/**
 * Attaches a task to its networks. It is idempotent. Throws ShoalError `unavailable` if this host has not received a
 * network yet.
 */
export async function attachTask(
  deps: AttachDeps,
  task: Task,
  container: AttachableContainer,
  signal: AbortSignal,
): Promise<TaskNetworking> {
  const local: LocalTask = {
    ...localTask(task, deps.host, container.id),
    ...(container.network && { wasAttached: true }),
  };
  const nodeLocal = task.networks.filter(({ addresses }) => addresses.length === 0);
  if (nodeLocal.length === 0) return deps.dataPlane.attach(local, signal);
  const isShared = local.attachments.length > 0 || local.isBridged;
  const shared = isShared ? await deps.dataPlane.attach(local, signal) : undefined;
  const endpoints = nodeLocal.map(({ networkId, aliases }, index) => ({
    network: networkId,
    definition: definitionOf(networkId, deps.network(networkId)),
    aliases: isPreStart(task) ? [] : [task.serviceName, ...aliases],
    ...addressesOf(endpointsOf(container).find((each) => each.networkId === networkId)),
    ...interfaceNameSetting(
      local.interfaceNames?.[networkId],
      shared && shared.interfaces.length + index,
    ),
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
          publishedPort(
            port.protocol,
            port.targetPort,
            port.publishedPort,
            hostAddressesOf(port)[0],
          ),
        ),
    sharedNamespace: shared && taskNamespace(task.id),
  };
  return mergeNetworking(shared, await deps.hostNetworks.attach(attachment, signal));
}

/** Detaches a task from its networks. Does nothing if it is not attached. */
export async function detachTask(
  deps: Pick<AttachDeps, 'dataPlane' | 'hostNetworks'>,
  taskId: string,
  containerId: string,
): Promise<void> {
  await deps.hostNetworks.detach(containerId);
  await deps.dataPlane.detach(taskId);
}

/** Returns the host ports assigned to a container, including dynamic ones. */
export function boundPorts({ ports = [] }: ContainerConfig): PortConfig[] {
  return ports.map(({ protocol, target, published, hostAddress }) => ({
    name: portNameFor(hostAddress === undefined ? [] : [hostAddress]),
    protocol,
    targetPort: target,
    publishedPort: published,
    publishMode: 'host',
  }));
}

/**
 * Returns the data plane's attachment of a task that already has a container. The kernel does not show which host address
 * a dynamic port belongs to, so the ports of such a task come from its container.
 */
export function adoptedTask(task: Task, host: HostFacts, config: ContainerConfig): LocalTask {
  const local = localTask(task, host, config.id);
  return local.hostPorts.some(hasHostAddress) ? { ...local, hostPorts: boundPorts(config) } : local;
}

/** Reports whether a container only has node-local networks, so that the data plane is not involved. */
export function hasOnlyNodeLocalNetworks(config: ContainerConfig): boolean {
  const endpoints = endpointsOf(config);
  return endpoints.length > 0 && endpoints.every(isNodeLocalEnd);
}

/**
 * Reconstructs the data plane's attachment of a task from its container. The saved assignments can lack the task,
 * because they are written half a second after a change and can be unreadable. Without this, the running task would
 * lose its network.
 */
export function attachedTask(taskId: string, config: ContainerConfig): LocalTask | [] {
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

/**
 * Reconstructs the node-local attachment of a task for `HostNetworks.adopt`. Returns undefined if it has no node-local
 * network.
 */
export function nodeLocalAttachment(config: ContainerConfig): HostAttachment | undefined {
  const { id, name, hostname, labels, network, ports = [] } = config;
  const taskId = labels[TASK_ID_LABEL];
  if (taskId === undefined || network.mode !== 'netns') return undefined;
  if (!network.endpoints.some(isNodeLocalEnd)) return undefined;
  const isShared = !hasOnlyNodeLocalNetworks(config);
  return {
    containerId: id,
    name,
    hostname,
    nameservers: network.nameservers,
    endpoints: network.endpoints.flatMap((endpoint, index) => {
      if (!isNodeLocalEnd(endpoint)) return [];
      return {
        network: endpoint.networkId,
        // The service name is not an alias on networks added with `docker network connect`, or of a `pre_start` step.
        aliases:
          isId(endpoint.networkId) && labels[PRE_START_STEP_LABEL] === undefined
            ? [labels[SERVICE_NAME_LABEL] ?? name, ...endpoint.aliases]
            : endpoint.aliases,
        ...addressesOf(endpoint),
        ...interfaceNameSetting(endpoint.interfaceName, isShared ? index : undefined),
      };
    }),
    ports: isShared
      ? []
      : ports.map((port) =>
          publishedPort(port.protocol, port.target, port.published, port.hostAddress),
        ),
    sharedNamespace: isShared ? taskNamespace(taskId) : undefined,
  };
}

function definitionOf(id: string, network: Network | undefined): HostNetworkSpec {
  const driver = network?.spec?.driver;
  if (network?.spec === undefined || !isLocalDriver(driver)) {
    throw new ShoalError('unavailable', `network ${id} is not available on this node yet`);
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

function mergeNetworking(
  shared: TaskNetworking | undefined,
  own: HostNetworkStatus,
): TaskNetworking {
  const added = own.endpoints.map((endpoint) => ({
    ...endpoint,
    name: endpoint.interfaceName,
    isIngress: false,
  }));
  if (shared !== undefined) return { ...shared, interfaces: [...shared.interfaces, ...added] };
  // On a bridge with IPv6, each port is listed for both address families, so keep only one entry per port.
  const hostPorts = own.hostPorts.flatMap((port, index) => {
    const address = own.ports[index]?.hostAddress ?? '0.0.0.0';
    if (address === '::') return [];
    return address === '0.0.0.0' ? port : { ...port, name: portNameFor([address]) };
  });
  return { ...own, hostPorts, interfaces: added };
}

function endpointsOf({ network }: AttachableContainer): readonly ContainerEndpoint[] {
  return network?.mode === 'netns' ? network.endpoints : [];
}

function isNodeLocalEnd({ endpointId }: ContainerEndpoint): boolean {
  return endpointId !== undefined;
}

/**
 * Returns the `interfaceName` setting of an attachment. It is the requested name, or else `eth` plus `index`, the
 * interface's position in a namespace that the data plane owns. If both arguments are undefined, `HostNetworks` chooses
 * the name.
 */
function interfaceNameSetting(requested: string | undefined, index: number | undefined) {
  const interfaceName = requested ?? (index === undefined ? undefined : `eth${index}`);
  return interfaceName === undefined ? {} : { interfaceName };
}

function addressesOf(endpoint: ContainerEndpoint | undefined) {
  const { address = '', address6 = '' } = endpoint ?? {};
  return { address: withoutPrefix(address), address6: withoutPrefix(address6) };
}

function publishedPort(
  given: string,
  target: number,
  published: number,
  hostAddress = '',
): PublishRequest {
  const protocol = given === 'udp' || given === 'sctp' ? given : 'tcp';
  return { protocol, target, hostAddress, first: published, last: published };
}
