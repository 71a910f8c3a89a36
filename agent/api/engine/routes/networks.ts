import { isShoalError } from '../../../../shared/errors.ts';
import { Network, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { overlapWarnings } from '../../../../shared/model/network/host-routes.ts';
import { networkWarning } from '../../../../shared/model/network/network-options.ts';
import type { LocalDriver } from '../../../../shared/model/network/node-local.ts';
import type { Container } from '../../../containers/runtime/types.ts';
import { isUp } from '../../../containers/standalone/container-status.ts';
import { isPredefined, nameTakenError } from '../../../network/bridge/definitions.ts';
import { bridgeOptions, optionsWarning, parentOptions } from '../../../network/bridge/options.ts';
import type { HostNetwork, HostNetworkSpec } from '../../../network/bridge/types.ts';
import { type Call, empty, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { endpointsOf } from '../json/container-networks.ts';
import {
  clusterNetworkSpec,
  configOnlySpec,
  hostNetworkJson,
  hostNetworkSpec,
  type NetworkMember,
  type NetworkRequest,
  networkJson,
  networkRequest,
} from '../json/network.ts';
import { type NetworkUsers, networkServicesJson, peersJson } from '../json/network-services.ts';
import { checkHostUse, usesHosts } from '../permissions.ts';
import { anyOf, type Filters, labelsMatch, parseFilters, valuesIn } from '../query/filters.ts';
import { filterByName } from '../query/name-filter.ts';
import type { ControlClient } from '../types.ts';
import { checkVersionGates } from '../version-gates.ts';
import { clusterNetworks, findNetwork } from './find-network.ts';
import { subnetWarnings } from './subnet-warnings.ts';

type Deps = Pick<
  EngineDeps,
  'access' | 'clock' | 'hostRoutes' | 'log' | 'membership' | 'networks' | 'runtime'
>;

const NETWORK_FILTERS = ['id', 'name', 'label', 'driver', 'scope', 'type', 'dangling'];

export function networkRoutes(deps: Deps): Route[] {
  return [
    ['GET /networks', (call) => list(deps, call)],
    ['POST /networks/create', (call) => create(deps, call)],
    ['GET /networks/{id}', (call) => inspect(deps, call)],
    ['DELETE /networks/{id}', (call) => remove(deps, call)],
  ];
}

type NetworkView = ReturnType<typeof networkJson> | ReturnType<typeof hostNetworkJson>;

async function list(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, NETWORK_FILTERS);
  const dangling = danglingIn(filters);
  const badType = valuesIn(filters, 'type').find((type) => type !== 'builtin' && type !== 'custom');
  if (badType !== undefined) throw new HttpError(400, `invalid filter: 'type'='${badType}'`);
  const control = deps.access.controlIfManager(call.caller, call.reads);
  // Only inspect shows a network's containers, because a list would have to scan all containers for each network.
  const overlays = await clusterNetworks(deps, call);
  const own = usesHosts(call.caller) ? deps.networks.list() : [];
  const all: NetworkView[] = [
    ...own.map((network) => hostNetworkJson(network, [], call)),
    ...overlays.map((network) => networkJson(network, [])),
  ];
  const named = filterByName(all, filters, ({ Name }) => [Name]);
  const shown = named.filter((network) => matches(filters, network));
  if (dangling === undefined) return json(shown);
  const used = await usedNetworks(deps, control, call.signal);
  return json(shown.filter((network) => dangling !== (isBuiltIn(network) || used.has(network.Id))));
}

const isBuiltIn = ({ Id }: NetworkView) => isPredefined({ id: Id });

function danglingIn(filters: Filters): boolean | undefined {
  const [value, ...more] = valuesIn(filters, 'dangling');
  if (value === undefined) return undefined;
  if (more.length > 0) {
    throw new HttpError(400, 'got more than one value for filter key "dangling"');
  }
  if (['0', 'false'].includes(value)) return false;
  if (['1', 'true'].includes(value)) return true;
  throw new HttpError(
    400,
    `invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`,
  );
}

/**
 * Returns the ids of the networks that a service or a local container uses. The ingress network always counts as used.
 */
async function usedNetworks(
  deps: Deps,
  control: ControlClient | undefined,
  signal: AbortSignal,
): Promise<ReadonlySet<string>> {
  const [containers, services, networks] = await Promise.all([
    deps.runtime.list(),
    control?.list('service', {}, signal),
    control?.list('network', {}, signal),
  ]);
  return new Set([
    ...containers.flatMap(({ config }) =>
      endpointsOf(config.network).map(({ networkId }) => networkId),
    ),
    ...(services?.objects ?? []).flatMap(({ spec }) =>
      (spec?.task?.networks ?? []).map(({ target }) => target),
    ),
    ...(networks?.objects ?? []).flatMap(({ id, spec }) => (spec?.ingress ? [id] : [])),
  ]);
}

function matches(filters: Filters, network: NetworkView): boolean {
  return (
    anyOf(filters, 'id', (id) => network.Id.startsWith(id)) &&
    anyOf(filters, 'driver', (driver) => network.Driver === driver) &&
    anyOf(filters, 'scope', (scope) => network.Scope === scope) &&
    anyOf(filters, 'type', (type) => type === (isBuiltIn(network) ? 'builtin' : 'custom')) &&
    labelsMatch(filters, network.Labels)
  );
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.id ?? '';
  const scope = call.query.get('scope') ?? '';
  const found = await findNetwork(deps, name, scope, call);
  const isShown = usesHosts(call.caller);
  if (found.kind === 'host') {
    const members = isShown ? await membersOf(deps, found.network) : [];
    const shownScope = scope === 'swarm' ? 'swarm' : 'local';
    return json(hostNetworkJson(found.network, members, call, shownScope));
  }
  const { network, control } = found;
  const members = isShown ? membersOn(await deps.runtime.list(), network.id) : [];
  const peers = isShown ? deps.membership.networkPeers(network.id) : [];
  const shown = { ...networkJson(network, members), ...peersJson(peers) };
  if (control === undefined || !isTrue(call.query.get('verbose'))) return json(shown);
  const users = await usersOf(control, network.id, call.signal);
  return json({ ...shown, ...networkServicesJson(network.id, users) });
}

/**
 * Returns the services on a network with their running tasks. This reads the whole cluster, so only verbose inspect
 * uses it.
 */
async function usersOf(
  control: ControlClient,
  networkId: string,
  signal: AbortSignal,
): Promise<NetworkUsers> {
  const [listed, nodes] = await Promise.all([
    control.list('service', {}, signal),
    control.list('node', {}, signal),
  ]);
  const services = listed.objects.filter(
    ({ spec, endpoint }) =>
      endpoint?.virtualIps.some((vip) => vip.networkId === networkId) ||
      spec?.task?.networks.some(({ target }) => target === networkId),
  );
  const serviceIds = services.map(({ id }) => id);
  const tasks =
    serviceIds.length === 0 ? [] : (await control.list('task', { serviceIds }, signal)).objects;
  const running = tasks.filter(({ status }) => status?.state === TaskState.RUNNING);
  return { services, tasks: running, nodes: nodes.objects };
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const request = networkRequest.decode(await call.json(), '');
  if (request.configOnly) return createHere(deps, configOnlySpec(request), call);
  const driver = request.driver || 'bridge';
  switch (driver) {
    case 'overlay':
      return createInCluster(deps, request, networkWarning(request.driverOptions), call);
    case 'bridge':
    case 'macvlan':
    case 'ipvlan':
      return request.scope === 'swarm'
        ? createInCluster(deps, { ...request, driver }, nodeLocalWarning(request, driver), call)
        : createHere(deps, hostNetworkSpec(request, driver), call);
    case 'host':
    case 'null':
      throw new HttpError(403, `only one instance of "${request.driver}" network is allowed`);
    default:
      throw new HttpError(
        404,
        `could not find plugin ${request.driver}: use bridge, macvlan, ipvlan or overlay`,
      );
  }
}

async function createHere(deps: Deps, spec: HostNetworkSpec, call: Call): Promise<Reply> {
  checkHostUse(call.caller);
  const warning = spec.configOnly ? '' : optionsWarning(spec);
  const overlays = await clusterNetworks(deps, call);
  if (overlays.some((network) => network.spec?.name === spec.name)) throw nameTakenError(spec.name);
  // Check only bridge networks for overlaps. A macvlan or ipvlan network is meant to share the subnet of its parent
  // interface.
  const subnets =
    spec.driver === 'bridge' && !spec.configOnly ? spec.pools.map(({ subnet }) => subnet) : [];
  const overlaps = overlapWarnings(spec.name, subnets, [await deps.hostRoutes()]);
  const network = await deps.networks.create(spec);
  return createdReply(deps, network.id, spec.name, [warning, ...overlaps]);
}

/** Returns the warnings for a node-local cluster network. Throws now for options that every host would reject later. */
function nodeLocalWarning(request: NetworkRequest, driver: LocalDriver): string {
  const spec = hostNetworkSpec({ ...request, scope: '', ingress: false }, driver);
  if (spec.configFrom !== undefined) return '';
  const idle = optionsWarning(spec);
  if (driver === 'bridge') {
    bridgeOptions(spec);
    return idle;
  }
  parentOptions(spec);
  const clash =
    'tasks on different hosts can receive the same addresses: give each host its own range with --config-from';
  return [idle, clash].filter(Boolean).join('; ');
}

async function createInCluster(
  deps: Deps,
  request: NetworkRequest,
  warning: string,
  call: Call,
): Promise<Reply> {
  const spec = clusterNetworkSpec(request);
  const same = deps.networks.list().find((network) => network.name === spec.name);
  if (same !== undefined && isPredefined(same)) {
    throw new HttpError(403, `operation is not permitted on predefined ${spec.name} network`);
  }
  if (same !== undefined) throw nameTakenError(spec.name);
  const control = deps.access.control(call.caller);
  await checkVersionGates(control, 'network', spec);
  const network = await control
    .create({ kind: { $case: 'network', value: Network.fromPartial({ spec }) } })
    .catch((error: unknown) => {
      // For a duplicate name, Docker returns the error message of local networks, not the control plane's message.
      // Creating a second ingress network fails with the same error code regardless of its name, so keep the original
      // error in that case.
      if (
        !spec.ingress &&
        error instanceof HttpError &&
        isShoalError(error.cause, 'already-exists')
      ) {
        throw nameTakenError(spec.name);
      }
      throw error;
    });
  const id = network.kind?.value.id ?? '';
  return createdReply(deps, id, spec.name, [
    warning,
    ...(await subnetWarnings(deps, id, spec, call)),
  ]);
}

function createdReply(deps: Deps, id: string, name: string, warnings: readonly string[]): Reply {
  const warning = warnings.filter(Boolean).join('; ');
  // Log the warning, because the docker CLI does not display it.
  if (warning !== '') deps.log.warn('network created', { network: name, warning });
  return json({ Id: id, Warning: warning }, 201);
}

async function remove(deps: Deps, call: Call): Promise<Reply> {
  const found = await findNetwork(deps, call.params.id ?? '', '', call);
  if (found.kind === 'host') {
    checkHostUse(call.caller);
    await deps.networks.remove(found.network.id);
  } else {
    await (found.control ?? deps.access.control(call.caller)).remove(
      'network',
      found.network.id,
      false,
    );
  }
  return empty(204);
}

/** Returns the local containers on an overlay network. */
function membersOn(containers: readonly Container[], networkId: string): NetworkMember[] {
  return containers.filter(isUp).flatMap(({ config }) =>
    endpointsOf(config.network)
      .filter((endpoint) => endpoint.networkId === networkId)
      .map((endpoint) => ({
        containerId: config.id,
        name: config.name,
        endpointId: config.id,
        macAddress: endpoint.macAddress,
        address: endpoint.address,
        ...(endpoint.address6 && { address6: endpoint.address6 }),
      })),
  );
}

/** Returns the containers on a host-local network. */
async function membersOf(deps: Deps, network: HostNetwork): Promise<NetworkMember[]> {
  if (network.driver !== 'host' && network.driver !== 'null') {
    return deps.networks.members(network.id).map(({ containerId, name, endpoint }) => ({
      containerId,
      name,
      endpointId: endpoint.endpointId,
      macAddress: endpoint.macAddress,
      address: endpoint.address,
      address6: endpoint.address6,
    }));
  }
  return (await deps.runtime.list())
    .filter((container) => isUp(container) && container.config.network.mode === network.name)
    .map(({ config }) => ({
      containerId: config.id,
      name: config.name,
      endpointId: config.id,
      macAddress: '',
      address: '',
    }));
}
