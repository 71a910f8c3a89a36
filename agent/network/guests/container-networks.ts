import { ShoalError } from '../../../shared/errors.ts';
import { isId } from '../../../shared/ids.ts';
import { rejectLiveSysctls, sysctlsOf } from '../bridge/container.ts';
import { findNetwork, isClusterScoped } from '../bridge/definitions.ts';
import { setupError } from '../bridge/host-networks.ts';
import type {
  EndpointRequest,
  HostAttachment,
  HostEndpoint,
  HostMember,
  HostNetwork,
  HostNetworkSpec,
  HostNetworkStatus,
  HostNetworks,
} from '../bridge/types.ts';
import type { ClusterLink, ClusterLinks } from './cluster-links.ts';

/** `HostNetworks` plus the additional operations that this module needs from the host-local networks. */
export type LocalNetworks = HostNetworks &
  Readonly<{
    attachment(containerId: string): HostAttachment | undefined;
    updateEgress(containerId: string, cluster: HostAttachment['cluster']): Promise<void>;
  }>;

export type ContainerNetworksDeps = Readonly<{
  own: LocalNetworks;
  links: ClusterLinks;
  /** Called when a running container is connected to or disconnected from a cluster network. */
  onChange: (action: 'connect' | 'disconnect', endpoint: HostEndpoint, containerId: string) => void;
}>;

/**
 * Combines host-local and cluster networks for standalone containers. The host-local networks provide the container's
 * namespace and egress. Each cluster network adds one interface.
 */
export class ContainerNetworks implements HostNetworks {
  readonly #local: LocalNetworks;
  readonly #links: ClusterLinks;
  readonly #onChange: ContainerNetworksDeps['onChange'];

  constructor({ own, links, onChange }: ContainerNetworksDeps) {
    this.#local = own;
    this.#links = links;
    this.#onChange = onChange;
  }

  async adopt(running: readonly HostAttachment[]): Promise<void> {
    for (const attachment of running) {
      for (const endpoint of attachment.joined ?? []) {
        const { networkId, networkName } = endpoint;
        if (!isId(networkId)) continue; // Skip host-local networks, whose IDs are longer than cluster IDs.
        const matchesNetwork = ({ network }: EndpointRequest) =>
          [networkId, networkName].includes(network);
        const request = attachment.endpoints.find(matchesNetwork) ?? { network: networkId };
        this.#links.adopt(attachment, request, endpoint);
      }
    }
    await this.#local.adopt(
      running.map((attachment) => ({
        ...attachment,
        cluster: this.#reachOf(attachment.containerId),
      })),
    );
  }

  async attach(attachment: HostAttachment, signal: AbortSignal): Promise<HostNetworkStatus> {
    const { containerId, endpoints } = attachment;
    const requested = endpoints.filter(
      ({ network, definition }) => !definition && this.#isClusterNetwork(network),
    );
    if (requested.length === 0) return this.#local.attach(attachment, signal);
    const known = this.statusOf(containerId);
    if (known !== undefined) return known;
    try {
      const links: ClusterLink[] = [];
      for (const request of requested) links.push(await this.#links.request(attachment, request));
      const own = endpoints.filter((request) => !requested.includes(request));
      const cluster = this.#reachOf(containerId);
      await this.#local.attach({ ...attachment, endpoints: own, cluster }, signal);
      for (const link of links) {
        await this.#links.attach(link, this.#freeName(containerId, link.request), signal);
      }
    } catch (error) {
      await this.detach(containerId);
      throw setupError(error);
    }
    return this.statusOf(containerId) ?? notRunningError(containerId);
  }

  async detach(containerId: string): Promise<void> {
    const links = this.#links.linksOf(containerId);
    await this.#links.detach(links);
    await this.#local.detach(containerId);
    await this.#links.drop(links);
  }

  statusOf(containerId: string): HostNetworkStatus | undefined {
    const own = this.#local.statusOf(containerId);
    const links = this.#links
      .linksOf(containerId)
      .filter(({ endpoint: { interfaceName } }) => interfaceName !== '');
    const endpoints = links.map(({ endpoint }) => endpoint);
    if (own === undefined || endpoints.length === 0) return own;
    const interfaces = endpoints.map(
      ({ networkId, address, address6, gateway, macAddress, interfaceName }) => ({
        networkId,
        address,
        ...(address6 && { address6 }),
        gateway,
        macAddress,
        name: interfaceName,
        isIngress: false,
      }),
    );
    return {
      ...own,
      sysctls: Object.assign({}, own.sysctls, ...links.map(sysctlsOf)),
      interfaces: [...own.interfaces, ...interfaces],
      endpoints: [...own.endpoints, ...endpoints],
    };
  }

  async connect(containerId: string, request: EndpointRequest): Promise<HostNetworkStatus> {
    rejectLiveSysctls(request);
    if (!this.#isClusterNetwork(request.network)) {
      const isMixed = this.#links.linksOf(containerId).length > 0;
      const interfaceName = isMixed ? this.#freeName(containerId, request) : request.interfaceName;
      await this.#local.connect(containerId, {
        ...request,
        ...(interfaceName && { interfaceName }),
      });
      return this.statusOf(containerId) ?? notRunningError(containerId);
    }
    const guest = this.#local.attachment(containerId) ?? notRunningError(containerId);
    const known = this.#linkOn(containerId, request.network);
    if (known !== undefined) {
      throw new ShoalError(
        'permission-denied',
        `endpoint with name ${guest.name} already exists in network ${known.endpoint.networkName}`,
      );
    }
    const link = await this.#links.request(guest, request);
    try {
      await this.#local.updateEgress(containerId, this.#reachOf(containerId));
      const never = new AbortController().signal;
      const { endpoint } = await this.#links.attach(
        link,
        this.#freeName(containerId, request),
        never,
      );
      this.#onChange('connect', endpoint, containerId);
    } catch (error) {
      await this.#leave(link);
      // Remove the egress link if it was added only for this network.
      if (this.#local.attachment(containerId) !== undefined) {
        await this.#local.updateEgress(containerId, this.#reachOf(containerId));
      }
      throw error;
    }
    return this.statusOf(containerId) ?? notRunningError(containerId);
  }

  async disconnect(containerId: string, network: string): Promise<HostNetworkStatus> {
    const link = this.#linkOn(containerId, network);
    if (link === undefined) {
      await this.#local.disconnect(containerId, network);
    } else {
      await this.#leave(link);
      await this.#local.updateEgress(containerId, this.#reachOf(containerId));
      this.#onChange('disconnect', link.endpoint, containerId);
    }
    return this.statusOf(containerId) ?? notRunningError(containerId);
  }

  async rename(containerId: string, name: string): Promise<void> {
    await this.#local.rename(containerId, name);
    this.#links.rename(containerId, name);
  }

  async unlink(containerId: string, alias: string): Promise<void> {
    await this.#local.unlink(containerId, alias);
    this.#links.unlink(containerId, alias);
  }

  list(): readonly HostNetwork[] {
    return this.#local.list().filter((network) => !isClusterScoped(network));
  }

  get(network: string): HostNetwork {
    return this.#local.get(network);
  }

  members(networkId: string): readonly HostMember[] {
    return this.#local.members(networkId);
  }

  create(spec: HostNetworkSpec): Promise<HostNetwork> {
    return this.#local.create(spec);
  }

  remove(network: string): Promise<void> {
    return this.#local.remove(network);
  }

  get warnings(): readonly string[] {
    return this.#local.warnings;
  }

  close(): Promise<void> {
    return this.#local.close();
  }

  async #leave(link: ClusterLink): Promise<void> {
    await this.#links.detach([link]);
    await this.#links.drop([link]);
  }

  /**
   * Reports whether a network reference should be resolved by the cluster, because no host-local network matches it.
   */
  #isClusterNetwork(network: string): boolean {
    return this.#links.isMember && findNetwork(this.list(), network) === undefined;
  }

  #linkOn(containerId: string, network: string): ClusterLink | undefined {
    return this.#links
      .linksOf(containerId)
      .find(
        ({ endpoint: { networkId, networkName } }) =>
          networkName === network || (network !== '' && networkId.startsWith(network)),
      );
  }

  #reachOf(containerId: string): HostAttachment['cluster'] {
    const links = this.#links.linksOf(containerId);
    if (links.length === 0) return undefined;
    return links.some(({ endpoint }) => endpoint.internal !== true) ? 'open' : 'internal';
  }

  #freeName(containerId: string, { interfaceName }: EndpointRequest): string {
    if (interfaceName) return interfaceName;
    const taken = new Set(this.statusOf(containerId)?.interfaces.map(({ name }) => name));
    let number = 0;
    while (taken.has(`eth${number}`)) number += 1;
    return `eth${number}`;
  }
}

function notRunningError(containerId: string): never {
  throw new ShoalError('failed-precondition', `container ${containerId} is not running`);
}
