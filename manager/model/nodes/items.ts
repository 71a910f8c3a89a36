import type {
  AssignmentItem,
  Endpoint,
  Host,
  ServiceVip,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  type Network,
  type Node,
  type PortConfig,
  type Service,
  type Task,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import {
  PRIVATE_ADDRESS_LABEL,
  PRIVATE_NETWORK_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isInternal } from '../../../shared/model/http/internal-routes.ts';
import { routePorts } from '../../../shared/model/http/routes.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { isAttachment } from '../../../shared/model/network/attachment.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import { MESH_OVERHEAD_BYTES, meshAddress } from '../../../shared/model/network/mesh.ts';
import { hasHostAddress } from '../../../shared/model/network/port-address.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { awaitsRestart } from '../../../shared/model/service/restart-policy.ts';
import { taskName } from '../../../shared/model/service/task-name.ts';
import { isTerminal, isWanted } from '../../../shared/model/service/task-state.ts';
import { endpointStateOf } from '../../../shared/model/serving/serving.ts';
import { allowedServices } from '../services/allow-from.ts';
import { holdsConnections } from '../services/scaling.ts';
import { isDown, isJoining } from './node-state.ts';

/** Length of a short container ID. */
const SHORT_ID = 12;

// This file builds the individual items of a node's assignment set. Each item is a pure function of the objects that it
// refers to, so all managers produce the same items at the same store index.

/** Returns the observed state of a task, or NEW if it has no status yet. */
function stateOf(task: Task): TaskState {
  return task.status?.state ?? TaskState.NEW;
}

/**
 * Reports whether a task belongs in its node's assignments, which is from ASSIGNED until the task is deleted.
 * Terminated tasks stay, so that their containers and logs are kept as long as the task history. A global service's
 * task has a node from the start, but is also sent only from ASSIGNED on.
 */
export function isKnown(task: Task): boolean {
  return task.nodeId !== '' && stateOf(task) >= TaskState.ASSIGNED;
}

/**
 * Reports whether a task is assigned and not yet terminated, so that its node needs its networks, secrets and configs.
 */
export function isHeld(task: Task): boolean {
  return isKnown(task) && !isTerminal(stateOf(task));
}

/**
 * Reports whether two versions of a task are the same assignment. The status and version are ignored, because a node
 * does not need its own reports sent back.
 */
export function sameAssignment(before: Task, after: Task): boolean {
  const { status, meta } = after;
  return before === after || sameValue({ ...before, status, meta }, after);
}

/** The IDs of the networks, secrets and configs that a task needs on its node. */
export type TaskNeeds = Readonly<{
  networks: ReadonlySet<string>;
  secrets: ReadonlySet<string>;
  configs: ReadonlySet<string>;
}>;

const NO_NEEDS: TaskNeeds = { networks: new Set(), secrets: new Set(), configs: new Set() };

export function needsOf(task: Task): TaskNeeds {
  const container = task.spec?.container;
  if (!task.networks.length && !container?.secrets.length && !container?.configs.length)
    return NO_NEEDS;
  return {
    networks: new Set(task.networks.map((attachment) => attachment.networkId)),
    secrets: new Set(container?.secrets.map((reference) => reference.secretId)),
    configs: new Set(container?.configs.map((reference) => reference.configId)),
  };
}

/**
 * Reports whether traffic can be routed to a node. A down or removed node gets none, but a node in the unknown state
 * does.
 */
export function takesTraffic(node: Node | undefined): boolean {
  return !isDown(node);
}

/**
 * Returns a task's endpoint on a network, or undefined if it has none. The endpoint stays while the task drains, so
 * that existing connections are still routed. It is `ready` only while the task accepts new connections.
 */
export function endpointOf(task: Task, networkId: string, onlineNode: boolean) {
  if (!isHeld(task)) return undefined;
  const attachment = task.networks.find((each) => each.networkId === networkId);
  const { address, address6 } = byFamily(attachment?.addresses ?? []);
  if (address === '') return undefined;
  const state = onlineNode && !awaitsRestart(task) ? endpointStateOf(task) : undefined;
  const endpoint: Endpoint = {
    networkId,
    taskId: task.id,
    serviceId: task.serviceId,
    nodeId: task.nodeId,
    address,
    name: isAttachment(task) ? (attachment?.aliases[0] ?? task.id) : taskName(task),
    ready: state === 'ready',
    hostNames: hostNamesOf(task, isAttachment(task) ? (attachment?.aliases ?? []) : [], onlineNode),
    ...(state === 'starting' && { starting: true }),
    ...(address6 && { address6 }),
    ...(!onlineNode && !isWanted(task.desiredState) && { isGivenUp: true }),
  };
  return endpoint;
}

/** Returns the DNS names that Docker registers for a container, in addition to those of its service. */
function hostNamesOf(task: Task, aliases: readonly string[], onlineNode: boolean): string[] {
  const { containerId = '', hostname = '' } = task.status?.container ?? {};
  // The tasks of a Compose service's slot share their hostname, which must lead to the current task.
  const isCurrent =
    !hasComposeLifecycle(task.serviceLabels) ||
    (onlineNode && task.desiredState === TaskState.RUNNING);
  return [
    ...new Set([isCurrent ? hostname : '', containerId.slice(0, SHORT_ID), ...aliases]),
  ].filter((name) => name !== '');
}

/**
 * The phase of a planned gap. In `joining`, a new task listens but keeps failing its health check. A member of a clustered
 * database can need connections from its peers to pass that check, so those connections must not be held.
 */
export type GapPhase = 'replacing' | 'joining';

/** Returns a service's virtual IP on a network, or undefined if it has none there. `gap` is the result of `plannedGapOf`. */
export function vipOf(service: Service, network: Network, gap?: GapPhase): ServiceVip | undefined {
  const vips = service.endpoint?.virtualIps.filter((each) => each.networkId === network.id) ?? [];
  if (vips.length === 0) return undefined;
  const { address, address6 } = byFamily(vips.map((vip) => vip.address));
  const allowed = allowedServices(service.spec?.labels ?? {}, network.spec?.labels ?? {});
  const httpPorts = isIngress(network) ? routePorts(routesOfSpec(service.spec)) : [];
  const ports = isIngress(network) ? (service.endpoint?.ports.filter(isIngressPort) ?? []) : [];
  const loopbackPorts = ports.filter(hasHostAddress);
  const stack = isIngress(network) ? undefined : service.spec?.labels[STACK_LABEL];
  const awaitsReady = holdsConnections(service) || gap === 'replacing';
  const hold = awaitsReady || gap !== undefined;
  const reachesStarting =
    !awaitsReady && !isIngress(network) && hasComposeLifecycle(service.spec?.labels);
  const attachments = service.spec?.task?.networks ?? [];
  const isThisNetwork = (target: string) => target === network.id || target === network.spec?.name;
  return {
    networkId: network.id,
    serviceId: service.id,
    serviceName: service.spec?.name ?? '',
    address,
    aliases: attachments
      .filter(({ target }) => isThisNetwork(target))
      .flatMap(({ aliases }) => aliases),
    ports: ports.filter((port) => !hasHostAddress(port)),
    ...(loopbackPorts.length > 0 && { loopback: { ports: loopbackPorts } }),
    hold,
    ...(reachesStarting && { reachesStarting }),
    ...(address6 && { address6 }),
    ...(allowed && !isIngress(network) && { allowFrom: { services: allowed } }),
    ...(httpPorts.length > 0 && { http: { ports: httpPorts } }),
    ...(stack && { stack }),
    ...(address6 && routesOfSpec(service.spec).some(isInternal) && { hasInternalRoute: true }),
  };
}

/** Returns the first IPv4 and the first IPv6 address of a list in CIDR notation, without their prefix lengths. */
function byFamily(addresses: readonly string[]): { address: string; address6: string } {
  const isIpv6 = (address: string) => address.includes(':');
  return {
    address: withoutPrefix(addresses.find((address) => !isIpv6(address)) ?? ''),
    address6: withoutPrefix(addresses.find(isIpv6) ?? ''),
  };
}

export function networksWithVip(service: Service | undefined): readonly string[] {
  return [...new Set(service?.endpoint?.virtualIps.map((vip) => vip.networkId))];
}

export function isIngress(network: Network | undefined): boolean {
  return network?.spec?.ingress === true;
}

/** Returns the routing information of a node, or undefined until the node has reported its VXLAN data path address. */
export function hostOf(node: Node): Host | undefined {
  const description = node.description;
  if (description === undefined || description.dataPathAddress === '') return undefined;
  const host = {
    nodeId: node.id,
    hostname: description.hostname,
    dataPathAddress: description.dataPathAddress,
    overlayMtu: description.overlayMtu,
    ...(description.wireguardKey && { wireguardKey: description.wireguardKey }),
    ...(!takesTraffic(node) && { isDown: true }),
  };
  if (node.mesh === undefined) return host;
  const { hasDuplicateAddress, ...member } = node.mesh;
  return {
    ...host,
    ...(hasDuplicateAddress && { dataPathAddress: meshAddress(member) }),
    overlayMtu: Math.max(0, description.overlayMtu - MESH_OVERHEAD_BYTES),
    mesh: {
      ...member,
      key: description.mesh?.key ?? '',
      endpoint: description.dataPathAddress,
      // A relay sees the traffic in clear text, so only managers relay.
      isRelay: node.managerStatus !== undefined,
      isDown: !takesTraffic(node),
      ...(isJoining(node) && { isJoining: true }),
      ...privateLinkOf(node),
    },
  };
}

/** Reports whether the leader still wants a task that can be running on its node. */
export function isAwaited(task: Task | undefined): boolean {
  return task !== undefined && isHeld(task) && isWanted(task.desiredState);
}

/** Returns `hostOf`, together with the field that depends on the node's tasks. */
export function hostWithTasks(node: Node, tasks: () => Iterable<Task>): Host | undefined {
  const host = hostOf(node);
  return host?.isDown && ![...tasks()].some(isAwaited) ? { ...host, isGivenUp: true } : host;
}

/** The labels have no effect once the host no longer has the address. */
function privateLinkOf({ spec, description }: Node) {
  const { [PRIVATE_NETWORK_LABEL]: privateNetwork, [PRIVATE_ADDRESS_LABEL]: privateEndpoint = '' } =
    spec?.labels ?? {};
  const isUsable = privateNetwork && description?.inventory?.addresses.includes(privateEndpoint);
  return isUsable ? { privateNetwork, privateEndpoint } : {};
}

/**
 * Reports whether a port is published through the ingress network. A port that is not yet allocated (0) is excluded.
 */
function isIngressPort(port: PortConfig): boolean {
  return port.publishMode !== 'host' && port.publishedPort !== 0;
}

export type Item = NonNullable<AssignmentItem['item']>;
