import { flag, struct, text } from '../../../../shared/json/codec.ts';
import { withEmbeddedServer } from '../../../containers/common/name-files.ts';
import type { StandaloneRecord } from '../../../containers/runtime/standalone-record.ts';
import type { Container, ContainerConfig } from '../../../containers/runtime/types.ts';
import {
  attachmentOf,
  type EndpointConfig,
  endpointConfig,
  endpointRequest,
  withEndpoint,
} from '../../../containers/standalone/options/networks.ts';
import { requestJson, requestOf } from '../../../containers/standalone/options/request.ts';
import { BRIDGE_ID } from '../../../network/bridge/definitions.ts';
import { isOnParent } from '../../../network/bridge/options.ts';
import { type Call, empty, HttpError, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { bodyWithoutOldMacs } from '../containers/endpoint-mac.ts';
import type { EngineDeps } from '../deps.ts';
import { findContainer } from './find-container.ts';
import { findNetwork } from './find-network.ts';
import { connectTask, disconnectTask } from './task-networks.ts';

type Deps = Pick<EngineDeps, 'access' | 'lifecycle' | 'membership' | 'networks' | 'runtime'>;

const connectBody = struct<{ container: string; settings: EndpointConfig }>({
  container: ['Container', text],
  settings: ['EndpointConfig', endpointConfig],
});
/** `Force` has no effect, because removed containers never leave stale endpoints. */
const disconnectBody = struct<{ container: string; force: boolean }>({
  container: ['Container', text],
  force: ['Force', flag],
});

/**
 * Routes that connect and disconnect local containers. For a stopped container, the change takes effect at its next
 * start.
 */
export function networkMemberRoutes(deps: Deps): Route[] {
  return [
    ['POST /networks/{id}/connect', (call) => connect(deps, call)],
    ['POST /networks/{id}/disconnect', (call) => disconnect(deps, call)],
  ];
}

async function connect(deps: Deps, call: Call): Promise<Reply> {
  const { container, settings } = connectBody.decode(
    await bodyWithoutOldMacs(call, ['EndpointConfig']),
    '',
  );
  const network = await joinable(deps, call);
  const found = await findContainer(deps.runtime, container);
  const { config } = found;
  const { standalone: record } = config;
  const request = endpointRequest(network.id, settings);
  if (record === undefined) {
    await connectTask(deps, found, network, request, call.signal);
    await useEmbeddedDns(deps, found, network);
    return empty(200);
  }
  checkNetworkMode(record);
  if (deps.networks.statusOf(config.id) === undefined) {
    if (isOn(config, record, network)) {
      throw new HttpError(
        403,
        `endpoint with name ${config.name} already exists in network ${network.name}`,
      );
    }
  } else {
    await deps.networks.connect(config.id, request);
    await useEmbeddedDns(deps, found, network);
  }
  await saveNetworks(deps, config, network, settings);
  return empty(200);
}

/**
 * Points the resolv.conf of a running container at the embedded DNS server, so that it resolves the names on its new network.
 * Containers that share its network namespace have copies of the file.
 */
async function useEmbeddedDns(
  { runtime }: Deps,
  { config, state }: Container,
  network: Joinable,
): Promise<void> {
  if (network.id === BRIDGE_ID && config.resolvConf.includes('nameserver')) return;
  const resolvConf = withEmbeddedServer(config.resolvConf);
  if (resolvConf === config.resolvConf) return;
  const path = `/proc/${state.pid}/ns/net`;
  const sharers = (await runtime.list())
    .map((other) => other.config)
    .filter(({ network }) => network.mode === 'netns' && network.path === path);
  for (const { id } of [config, ...sharers]) await runtime.configure(id, { resolvConf });
}

async function disconnect(deps: Deps, call: Call): Promise<Reply> {
  const { container } = disconnectBody.decode(await call.json(), '');
  const network = await joinable(deps, call);
  const found = await findContainer(deps.runtime, container);
  const { config } = found;
  const { standalone: record } = config;
  if (record === undefined) {
    await disconnectTask(deps, found, network);
    return empty(200);
  }
  checkNetworkMode(record);
  if (deps.networks.statusOf(config.id) === undefined) {
    if (!isOn(config, record, network)) {
      throw new HttpError(
        403,
        `container ${config.id} is not connected to network ${network.name}`,
      );
    }
  } else {
    await deps.networks.disconnect(config.id, network.id);
  }
  await saveNetworks(deps, config, network, undefined);
  return empty(200);
}

/** The id and name by which a container's configuration and its host identify a network. */
type Joinable = Readonly<{ id: string; name: string }>;

async function joinable(deps: Deps, call: Call): Promise<Joinable> {
  const wanted = call.params.id ?? '';
  const found = await findNetwork(deps, wanted, '', call).catch((error: unknown) => {
    // A worker cannot list the cluster's networks, so the managers resolve the name when the container is attached.
    const { localState, isManager } = deps.membership.localStatus();
    const isTheirs = error instanceof HttpError && error.status === 404;
    if (isTheirs && localState === 'active' && !isManager) return undefined;
    throw error;
  });
  if (found === undefined) return { id: wanted, name: wanted };
  if (found.kind === 'overlay') {
    const { id, spec } = found.network;
    return { id, name: spec?.name ?? id };
  }
  const { name, driver } = found.network;
  if (driver === 'bridge' || isOnParent(found.network)) return found.network;
  throw new HttpError(
    403,
    name === 'host'
      ? 'container cannot be disconnected from host network or connected to host network'
      : 'container cannot be connected to multiple networks with one of the networks in private (none) mode',
  );
}

/** Throws unless the container has a network namespace of its own. */
function checkNetworkMode(record: StandaloneRecord): void {
  const mode = String(record.hostConfig.NetworkMode ?? '');
  if (mode === 'host' || mode.startsWith('container:')) {
    throw new HttpError(
      403,
      'container sharing network namespace with another container or host cannot be connected to any other network',
    );
  }
  if (mode === 'none') {
    throw new HttpError(
      403,
      'container cannot be connected to multiple networks with one of the networks in private (none) mode',
    );
  }
}

function isOn(config: ContainerConfig, record: StandaloneRecord, { id, name }: Joinable): boolean {
  const endpoints = attachmentOf(requestOf(record), config)?.endpoints ?? [];
  return endpoints.some(({ network }) => network === id || network === name);
}

/**
 * Stores the container's current networks, for inspect and for its next start. It updates the container's latest stored
 * configuration, because concurrent requests may have connected or disconnected other networks.
 */
async function saveNetworks(
  deps: Deps,
  { id, network: namespace }: ContainerConfig,
  network: Joinable,
  endpoint: EndpointConfig | undefined,
): Promise<void> {
  await deps.lifecycle.updateRecord(id, (record) => {
    const request = withEndpoint(requestOf(record), network, endpoint);
    const { networkingConfig } = requestJson(request);
    return { networkingConfig, isOffNetworks: request.networking.isOff ?? false };
  });
  const endpoints = deps.networks.statusOf(id)?.endpoints;
  if (endpoints === undefined || namespace.mode !== 'netns') return;
  await deps.runtime.configure(id, { network: { ...namespace, endpoints } });
}
