// `docker network connect` and `disconnect` for the container of a task. As in Swarm, the change affects this container only, and
// the task's replacement does not inherit it.

import { TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import type {
  Container,
  ContainerConfig,
  ContainerNetwork,
} from '../../../containers/runtime/types.ts';
import { rejectLiveSysctls } from '../../../network/bridge/container.ts';
import { isClusterScoped } from '../../../network/bridge/definitions.ts';
import type {
  EndpointRequest,
  HostNetwork,
  HostNetworkStatus,
} from '../../../network/bridge/types.ts';
import { taskNamespace } from '../../../network/model/names.ts';
import { HttpError } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';
import { networkMode } from '../json/container-networks.ts';

type Deps = Pick<EngineDeps, 'networks' | 'runtime'>;
type Namespace = Extract<ContainerNetwork, { mode: 'netns' }>;
type NetworkName = Pick<HostNetwork, 'id' | 'name'>;

/** Attaches the running container of a task to a network of this host. */
export async function connectTask(
  deps: Deps,
  container: Container,
  network: NetworkName,
  request: EndpointRequest,
  signal: AbortSignal,
): Promise<void> {
  const { config } = container;
  const namespace = namespaceOf(deps, container, network);
  rejectLiveSysctls(request);
  const isAttached = deps.networks.statusOf(config.id) !== undefined;
  if (!isAttached) {
    await deps.networks.attach(
      {
        containerId: config.id,
        name: config.name,
        hostname: config.hostname,
        nameservers: namespace.nameservers,
        endpoints: [],
        ports: [],
        sharedNamespace: taskNamespace(config.labels[TASK_ID_LABEL] ?? ''),
      },
      signal,
    );
  }
  const interfaceName = request.interfaceName || freeInterface(namespace);
  try {
    await record(
      deps,
      config,
      await deps.networks.connect(config.id, { ...request, interfaceName }),
    );
  } catch (error) {
    // If the task stopped in the meantime, detach its container from the host's networks now, because nothing else
    // would release the attachment.
    if (!isAttached) await deps.networks.detach(config.id);
    throw error;
  }
}

/** Detaches the running container of a task from a network that `connectTask` attached it to. */
export async function disconnectTask(
  deps: Deps,
  container: Container,
  network: NetworkName,
): Promise<void> {
  const { config } = container;
  const { endpoints } = namespaceOf(deps, container, network);
  if (!endpoints.some(({ networkId, endpointId }) => networkId === network.id && endpointId)) {
    throw new HttpError(403, `container ${config.id} is not connected to network ${network.name}`);
  }
  await record(deps, config, await deps.networks.disconnect(config.id, network.id));
}

/** Returns the container's network namespace. Throws if its connection to `network` cannot be changed. */
function namespaceOf(deps: Deps, { config, state }: Container, network: NetworkName): Namespace {
  if (isClusterScoped(network) || !deps.networks.list().some(({ id }) => id === network.id)) {
    throw new HttpError(
      403,
      `container ${config.name} is a task of a service: use "docker service update" with --network-add or --network-rm for the cluster network ${network.name}`,
    );
  }
  if (config.network.mode !== 'netns' || config.networkOwnerId !== undefined) {
    throw new HttpError(
      403,
      `container ${config.name} uses network ${networkMode(config)} and cannot be connected to any other network`,
    );
  }
  if (state.pid === 0) {
    throw new HttpError(409, `container ${config.name} belongs to a task and is not running`);
  }
  return config.network;
}

function freeInterface({ endpoints }: Namespace): string {
  const taken = new Set(endpoints.map((each, index) => each.interfaceName ?? `eth${index}`));
  let number = 0;
  while (taken.has(`eth${number}`)) number += 1;
  return `eth${number}`;
}

/** Stores the endpoints with the container, for inspect and for the next start of the daemon. */
async function record(
  deps: Deps,
  config: ContainerConfig,
  networkStatus: HostNetworkStatus,
): Promise<void> {
  const { id, network } = config;
  if (network.mode !== 'netns') return;
  const ofDataPlane = network.endpoints.filter(({ endpointId }) => endpointId === undefined);
  const endpoints = [...ofDataPlane, ...networkStatus.endpoints];
  await deps.runtime.configure(id, { network: { ...network, endpoints } });
}
