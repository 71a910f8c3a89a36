import { ShoalError } from '../../../shared/errors.ts';
import { isId } from '../../../shared/ids.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { withoutPrefix } from '../../../shared/model/network/cidr.ts';
import type {
  HostAttachment,
  HostEndpoint,
  HostNetworkStatus,
  HostNetworks,
} from '../../network/bridge/types.ts';
import type { HostNameFiles } from '../common/name-files.ts';
import type { EventBus } from '../events/events.ts';
import type {
  Container,
  ContainerChange,
  ContainerConfig,
  ContainerNetwork,
  Runtime,
} from '../runtime/types.ts';
import { isUp } from './container-status.ts';
import { finder } from './options/find.ts';
import { type LinkedContainer, linkEnv } from './options/link-env.ts';
import {
  attachmentOf,
  DEFAULT_NETWORK,
  type DefaultDns,
  linkOf,
  nameFilesOf,
  withDefaultDns,
} from './options/networks.ts';
import { type CreateRequest, requestOf } from './options/request.ts';

export type ConnectionsDeps = Readonly<{
  runtime: Pick<Runtime, 'get' | 'list'>;
  networks: HostNetworks;
  /** `gateway` is the address for `host-gateway`. If empty, the host's address on the container's network is used. */
  host: () => Promise<HostNameFiles & Readonly<{ gateway: string }>>;
  defaultDns: DefaultDns;
  events: EventBus;
}>;

/** Attaches containers to their networks while they run, and computes the resulting configuration changes. */
export class HostConnections {
  readonly #deps: ConnectionsDeps;

  constructor(deps: ConnectionsDeps) {
    this.#deps = deps;
  }

  /**
   * At startup, keeps the network attachments of running containers and removes all others. `ofTask` returns the
   * attachment of a task's container.
   */
  async adopt(ofTask: (config: ContainerConfig) => HostAttachment | undefined): Promise<void> {
    const { runtime, networks } = this.#deps;
    const running = (await runtime.list()).filter(isUp);
    await networks.adopt(
      running.flatMap(({ config }) => {
        if (config.standalone === undefined) return ofTask(config) ?? [];
        const attachment = attachmentFor(config, this.#deps.defaultDns);
        if (attachment === undefined || config.network.mode !== 'netns') return attachment ?? [];
        // The cast is safe, because `attachmentChange` stored these network endpoints as `HostEndpoint` values.
        const joined = config.network.endpoints as readonly HostEndpoint[];
        return { ...attachment, joined };
      }),
    );
  }

  /** Attaches a container's networks before it starts. Returns the change to its configuration, if any. */
  async connect(config: ContainerConfig): Promise<ContainerChange | undefined> {
    const { runtime, networks } = this.#deps;
    if (config.standalone === undefined) return undefined;
    const request = withDefaultDns(requestOf(config.standalone), this.#deps.defaultDns);
    const [, otherId] = /^container:(.+)$/.exec(request.hostConfig.networkMode) ?? [];
    if (otherId !== undefined) {
      return changeIfDifferent(config, sharedWith(await runtime.get(otherId), otherId));
    }
    const attachment = attachmentFor(config, this.#deps.defaultDns);
    if (attachment === undefined) return undefined;
    const networking = await networks.attach(attachment, new AbortController().signal);
    this.#emit('connect', config, networking);
    const change = attachmentChange(request, config, networking, await this.#deps.host());
    const linked = linkEnv(config.name, await this.#linkTargets(request, config.name));
    return changeIfDifferent(config, linked.length === 0 ? change : { ...change, linkEnv: linked });
  }

  /** Returns the `--link` targets on the default network. On other networks, links only provide DNS names. */
  async #linkTargets({ hostConfig }: CreateRequest, name: string): Promise<LinkedContainer[]> {
    const { runtime, networks } = this.#deps;
    if (hostConfig.links.length === 0 || hostConfig.networkMode !== DEFAULT_NETWORK) return [];
    const find = finder(await runtime.list());
    return hostConfig.links.map(linkOf).map(([alias, reference]) => {
      const other = find(reference);
      const address = other && networks.statusOf(other.id)?.interfaces[0]?.address;
      if (other?.standalone === undefined || address === undefined) {
        throw new ShoalError(
          'failed-precondition',
          `Cannot link to a non running container: /${reference} AS /${name}/${alias}`,
        );
      }
      return { alias, address: withoutPrefix(address), config: requestOf(other.standalone).config };
    });
  }

  /** Detaches a container's networks after it has exited. Does nothing if it has none. */
  async disconnect(config: ContainerConfig): Promise<void> {
    const { networks } = this.#deps;
    const networking = networks.statusOf(config.id);
    if (networking === undefined) return;
    await networks.detach(config.id);
    this.#emit('disconnect', config, networking);
  }

  #emit(action: string, config: ContainerConfig, { endpoints }: HostNetworkStatus): void {
    for (const { networkId, networkName } of endpoints) {
      this.#deps.events.publish({
        type: 'network',
        action,
        actorId: networkId,
        attributes: {
          container: config.id,
          name: networkName,
          type: isId(networkId) ? 'overlay' : 'bridge',
        },
      });
    }
  }
}

/** Returns `change`, or undefined if the container's configuration already has all of its values. */
function changeIfDifferent(
  config: ContainerConfig,
  change: ContainerChange,
): ContainerChange | undefined {
  const isNew = Object.entries(change).some(
    ([key, value]) => !sameValue(config[key as keyof ContainerChange], value),
  );
  return isNew ? change : undefined;
}

function attachmentFor(config: ContainerConfig, dns: DefaultDns): HostAttachment | undefined {
  const { id, name, hostname, standalone } = config;
  return (
    standalone && attachmentOf(withDefaultDns(requestOf(standalone), dns), { id, name, hostname })
  );
}

/**
 * Returns the change to a container's configuration after its networks were attached. It includes /etc/hosts and
 * /etc/resolv.conf with the newly assigned addresses.
 */
function attachmentChange(
  request: CreateRequest,
  { hostname }: ContainerConfig,
  networking: HostNetworkStatus,
  host: HostNameFiles & Readonly<{ gateway: string }>,
): ContainerChange {
  return {
    network: { mode: 'netns', path: networking.netnsPath, endpoints: networking.endpoints },
    ports: networking.ports,
    sysctls: { ...networking.sysctls, ...request.hostConfig.sysctls },
    ...nameFilesOf(request, hostname, networking, host),
  };
}

/**
 * Returns the configuration change for a container with `--network container:X`, which shares X's network namespace,
 * hosts file and resolv.conf.
 */
function sharedWith(other: Container | undefined, id: string): ContainerChange {
  if (other === undefined) throw new ShoalError('not-found', `No such container: ${id}`);
  const { config, state } = other;
  if (state.pid === 0) {
    throw new ShoalError(
      'failed-precondition',
      `cannot join network namespace of a non running container: ${id}`,
    );
  }
  const path = `/proc/${state.pid}/ns/net`;
  const network: ContainerNetwork =
    config.network.mode === 'host' ? { mode: 'host' } : { mode: 'netns', path, endpoints: [] };
  return { network, hosts: config.hosts, resolvConf: config.resolvConf };
}
